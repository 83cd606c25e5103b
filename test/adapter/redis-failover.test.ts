import { afterAll, describe, expect, onTestFinished, test } from 'vitest'
import { type RedisOptions, redis } from '../../src/adapter/redis/redis.ts'
import { slotOf } from '../../src/adapter/redis/slots.ts'
import { defineMap } from '../../src/api/data/map/map.ts'
import { defineQueue } from '../../src/api/message/queue.ts'
import { open } from '../../src/platform/open.ts'
import { blocks } from '../guide/blocks.ts'
import { endAll, until } from '../process/os-process.ts'
import { closedPort, failureOf, ODD_PASSWORD } from './hosted.ts'
import { hasRedis, RedisServer } from './redis-server.ts'

const jobs = defineQueue<number>('jobs', { lease: 2000 })
const counts = defineMap<number>('counts')
const LONG_TIMEOUT = { timeout: 120_000 }
const REPLICATING = ['--repl-diskless-sync-delay', '0']

afterAll(endAll)

async function started(starting: Promise<RedisServer>): Promise<RedisServer> {
  const server = await starting
  onTestFinished(() => server.end())
  return server
}

async function connect(address: string | readonly string[], options?: RedisOptions) {
  const driver = redis(address, options)
  // On a busy machine, the first connection can take longer than `open` waits.
  await driver.connect?.(LONG_TIMEOUT)
  const troupe = await open({ driver })
  onTestFinished(() => troupe.close())
  return troupe
}

type Program = Awaited<ReturnType<typeof connect>>

/** Works, watches and writes, then lets the primary fail. Nothing that the replica had is lost, and no loop ends. */
async function expectToOutlast(troupe: Program, replica: RedisServer, failOver: () => Promise<void>): Promise<void> {
  const [runs, seen] = [new Set<number>(), new Set<string>()]
  troupe.queue(jobs).work(({ value }) => void runs.add(value))
  const watch = async (): Promise<void> => {
    for await (const { key } of troupe.map(counts).watch({ from: 0n })) seen.add(key)
  }
  watch().catch(() => undefined)
  await troupe.queue(jobs).send(1)
  await troupe.map(counts).increment('before', 1)
  await until(() => runs.has(1) && seen.has('before') && replica.control('keys', '*').includes('{counts}:values'))
  await failOver()
  // A read notices the lost connection. A write on it would have an unknown outcome.
  expect((await troupe.map(counts).get('before', LONG_TIMEOUT))?.value).toBe(1)
  await troupe.map(counts).increment('after', 1, LONG_TIMEOUT)
  await troupe.queue(jobs).send(2, LONG_TIMEOUT)
  await until(() => runs.has(2) && seen.has('after'))
  expect(replica.control('hexists', 'troupe:map:{counts}:values', 'after')).toBe('1')
}

describe.skipIf(!hasRedis)('Redis Sentinel (these tests are skipped without Redis)', () => {
  async function startAll(...lines: readonly string[]) {
    const primary = await started(RedisServer.start(...REPLICATING))
    const replica = await started(RedisServer.start('--replicaof', '127.0.0.1', `${primary.port}`))
    await until(() => replica.control('info', 'replication').includes('master_link_status:up'))
    return { primary, replica, sentinel: await started(RedisServer.sentinel(primary, ...lines)) }
  }

  test('when the primary is killed, calls, workers and watches go on at the replica, although one Sentinel is down', async () => {
    const { primary, replica, sentinel } = await startAll()
    const troupe = await connect([`redis://${await closedPort()}`, sentinel.address], { sentinel: { name: 'main' } })
    await until(() => sentinel.control('sentinel', 'replicas', 'main').includes('master-link-status\nok'))
    await expectToOutlast(troupe, replica, async () => {
      await primary.kill()
      sentinel.control('sentinel', 'set', 'main', 'down-after-milliseconds', '1000')
    })
    expect(replica.control('info', 'replication')).toContain('role:master')
  })

  test('the driver follows the Sentinel to another primary, although the old one still accepts writes', async () => {
    const [first, second] = [await started(RedisServer.start()), await started(RedisServer.start())]
    const sentinel = await started(RedisServer.sentinel(first))
    const map = (await connect(sentinel.address, { sentinel: { name: 'main' } })).map(counts)
    sentinel.control('sentinel', 'remove', 'main')
    sentinel.control('sentinel', 'monitor', 'main', '127.0.0.1', `${second.port}`, '1')
    await until(async () => {
      await map.set('a', 1)
      return second.control('hexists', 'troupe:map:{counts}:values', 'a') === '1'
    })
    expect(second.control('keys', '*')).toContain('{counts}:values')
  })

  test('Sentinels have their own login, and errors name the option that is wrong or missing', async () => {
    const primary = await started(RedisServer.start())
    const sentinel = await started(RedisServer.sentinel(primary, `requirepass "${ODD_PASSWORD}"`))
    const refusal = (options: RedisOptions, { address } = sentinel) =>
      expect.poll(() => failureOf(redis(address, options)))
    await refusal({ sentinel: { name: 'main' } }).toContain('`sentinel.password`')
    await refusal({ sentinel: { name: 'other', password: ODD_PASSWORD } }).toContain('`sentinel.name`')
    await refusal({ password: ODD_PASSWORD }).toContain('set `sentinel`')
    await refusal({ sentinel: { name: 'main' } }, primary).toContain('lead to Sentinels')
    await connect(sentinel.address, { sentinel: { name: 'main', password: ODD_PASSWORD } })
  })
})

describe.skipIf(!hasRedis)('Redis Cluster (these tests are skipped without Redis)', () => {
  const slot = slotOf('{counts}')
  const login = { username: 'app', password: 'secret' }

  async function startNode(): Promise<RedisServer> {
    const words = ['--cluster-enabled', 'yes', '--cluster-require-full-coverage', 'no', ...REPLICATING]
    // One of two primaries stops serving when it has missed the other for this time.
    const timeoutFlag = ['--cluster-node-timeout', `${LONG_TIMEOUT.timeout}`]
    const node = await started(RedisServer.start(...words, ...timeoutFlag, '--cluster-announce-ip', '127.0.0.1'))
    node.control(...blocks('docs/reference/engines/redis.md', 'text').join(' ').split(/\s+/).filter(Boolean))
    return node
  }

  /** Starts two primaries. The first has the slot of the map `counts`, and the second all others. */
  async function startCluster(...more: readonly RedisServer[]): Promise<readonly [RedisServer, RedisServer]> {
    const [owner, other] = [await startNode(), await startNode()]
    owner.control('cluster', 'addslots', `${slot}`)
    other.control('cluster', 'addslotsrange', '0', `${slot - 1}`, `${slot + 1}`, '16383')
    await owner.meet([other, ...more])
    const isReady = (node: RedisServer): boolean => /state:ok.*assigned:16384/s.test(node.control('cluster', 'info'))
    await until(() => [owner, other, ...more].every(isReady))
    return [owner, other]
  }

  test('one address is enough; while a primary is dead, others serve, and its calls wait for its replica', async () => {
    const replica = await startNode()
    const [owner, other] = await startCluster(replica)
    replica.control('cluster', 'replicate', owner.control('cluster', 'myid'))
    await until(() => other.control('cluster', 'slots').includes(`\n${replica.port}\n`))
    const troupe = await connect(owner.address, login)
    await expectToOutlast(troupe, replica, async () => {
      await owner.kill()
      const late = await connect([owner.address, other.address], login)
      await late.queue(jobs).send(3)
      expect((await late.health({ timeout: 300 })).isWritable).toBe(false)
      const waiting = late.map(counts).increment('meanwhile', 1, LONG_TIMEOUT)
      replica.control('cluster', 'failover', 'takeover')
      await waiting
    })
    expect((await troupe.map(counts).get('meanwhile'))?.value).toBe(1)
  })

  test('while a slot moves to another node, its calls wait, and then find all keys there', async () => {
    const [owner, other] = await startCluster()
    const map = (await connect(owner.address)).map(counts)
    await map.set('a', 1)
    const [from, to] = [owner.control('cluster', 'myid'), other.control('cluster', 'myid')]
    other.control('cluster', 'setslot', `${slot}`, 'importing', from)
    owner.control('cluster', 'setslot', `${slot}`, 'migrating', to)
    const waiting = map.increment('a', 1, LONG_TIMEOUT)
    await until(() => owner.control('info', 'errorstats').includes('errorstat_ASK'))
    const keys = owner.control('cluster', 'getkeysinslot', `${slot}`, '100').split('\n')
    owner.control('migrate', '127.0.0.1', `${other.port}`, '', '0', '60000', 'keys', ...keys)
    for (const node of [other, owner]) node.control('cluster', 'setslot', `${slot}`, 'node', to)
    await waiting
    expect((await map.get('a'))?.value).toBe(2)
    const single = (await connect(owner.address, { cluster: false })).map(counts)
    await expect(single.get('a')).rejects.toMatchObject({ message: expect.stringContaining('`cluster: false`') })
  })
})
