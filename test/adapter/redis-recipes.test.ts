/** Runs random commands on a real Redis and on the recipes of the guide, and compares their answers. */

import { afterAll, expect, onTestFinished, test } from 'vitest'
import { writeProgram } from '../examples/program.ts'
import { blocks } from '../guide/blocks.ts'
import { endAll, OsProcess } from '../process/os-process.ts'
import { hasRedis, RedisServer } from './redis-server.ts'

const COMPARISON = `
  import assert from 'node:assert/strict'
  import { Redis } from 'ioredis'
  const redis = new Redis(process.argv[2])
  let seed = 1
  const any = (all) => all[(seed = (seed * 48271) % 2147483647) % all.length]
  const name = (kind) => kind + any(['', '/b', '%2Fb'])
  const word = () => any(['', 'a', 'b/a', '~~', 'é', '\\uffee', '😀'])
  const score = () => any([-Infinity, -1e300, -2, -0.5, -0, 0, 1e-9, 2, 10, 1.8e12, Infinity])
  const index = () => any([-99, -3, -1, 0, 1, 4, 99])
  const recipes = {
    hset, hget, hdel, hgetall, sadd, srem, sismember, smembers, scard, sinter,
    zadd, zrem, zincrby, zscore, zrank, zrangebyscore, llen, lrange,
    lpush: (t, list, item) => push(t, list, 'left', item), lpop: (t, list) => pop(t, list, 'left'),
    rpush: (t, list, item) => push(t, list, 'right', item), rpop: (t, list) => pop(t, list, 'right'),
  }
  const command = () => any([
    ['hset', name('h'), word(), word()], [any(['hget', 'hdel']), name('h'), word()], ['hgetall', name('h')],
    [any(['sadd', 'srem', 'sismember']), name('s'), word()], [any(['smembers', 'scard']), name('s')],
    ['sinter', name('s'), name('s')], ['zadd', name('z'), score(), word()], ['zincrby', name('z'), index(), word()],
    [any(['zrem', 'zscore', 'zrank']), name('z'), word()], ['zrangebyscore', name('z'), score(), score()],
    [any(['lpush', 'rpush']), name('l'), word()], [any(['lpop', 'rpop', 'llen']), name('l')],
    ['lrange', name('l'), index(), index()],
  ])
  function plain(verb, answer) {
    if (/set|del|add|rem|incr|push/.test(verb) || answer == null) return null
    if (verb === 'zscore') return Number(String(answer).replace(/^(-?)inf$/, '$1Infinity')) + 0
    if (verb === 'sismember') return Boolean(answer)
    return /smembers|sinter/.test(verb) ? answer.sort() : answer
  }
  const atomically = (run) => troupe.transaction(run, { timeout: 120_000 })
  for (let round = 0; round < 600; round++) {
    const commands = Array.from({ length: 4 }, command)
    const answers = async (ask) => {
      const all = []
      for (const [verb, ...rest] of commands) all.push([verb, rest, plain(verb, await ask(verb, rest))])
      return all
    }
    const expected = await answers((verb, rest) => redis[verb](...rest))
    assert.deepEqual(await atomically((t) => answers((verb, rest) => recipes[verb](t, ...rest))), expected)
  }
  const together = (run) => Promise.all(Array.from({ length: 20 }, (_, at) => atomically((t) => run(t, at))))
  await together((t, at) => push(t, 'busy', 'left', 'item ' + at))
  await together((t) => zincrby(t, 'busy', 1, 'ann'))
  const popped = new Set(await together((t) => pop(t, 'busy', 'right')))
  await troupe.map(ranking).setMany(Array.from({ length: 10_000 }, (_, at) => [keyOf('tied', sortable(0) + '/b' + at), 'b' + at]), { timeout: 120_000 })
  await atomically((t) => zadd(t, 'tied', 0, 'a'))
  assert.equal(await atomically((t) => zrank(t, 'tied', 'a')), 0)
  console.log('at once:', popped.size, await atomically((t) => zrangebyscore(t, 'busy', 0, 20)), await atomically((t) => zscore(t, 'busy', 'ann')))
  redis.disconnect()
  await troupe.close()`

afterAll(endAll)

test.skipIf(!hasRedis)('the recipes for hashes, sets, sorted sets and lists answer as Redis does', async () => {
  const server = await RedisServer.start()
  onTestFinished(() => server.end())
  const page = blocks('docs/reference/data/redis-recipes.md', 'ts').join('\n')
  const program = new OsProcess(process.execPath, [writeProgram('redis-recipes', page + COMPARISON), server.address])
  const { stdout, stderr } = await program.ended
  expect(stdout + stderr).toContain("at once: 20 [ 'ann' ] 20")
})
