/** Runs the samples that need more than their page: Vitest, an `EventSource` or a Redis server. */

import { afterAll, afterEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { hasRedis, RedisServer } from '../adapter/redis-server.ts'
import { writeProgram } from '../examples/program.ts'
import { endAll, OsProcess } from '../process/os-process.ts'
import { blocks } from './blocks.ts'

afterAll(endAll)

async function outputOf(name: string, source: string, flags: readonly string[] = []): Promise<string> {
  const { stdout, stderr } = await new OsProcess(process.execPath, [...flags, writeProgram(name, source)]).ended
  return stdout + stderr
}

describe('the Vitest sample of the guide "Test workflows"', async () => {
  afterEach(() => void vi.useRealTimers())
  const page = 'docs/guide/start/testing-workflows.md'
  await import(writeProgram('fake-timers', [blocks(page, 'ts')[0], ...blocks(page, 'js')].join('\n')))
})

test('the browser sample of the guide to server-sent events gets a reset, and then a change', async () => {
  const page = 'docs/guide/frameworks/server-sent-events.md'
  const source = `
    ${blocks(page, 'ts').join('\n').replace("{ dataDir: './data' }", '')}
    const server = app.listen(0, '127.0.0.1')
    await new Promise((listening) => server.once('listening', listening))
    class EventSource extends globalThis.EventSource {
      constructor(path) { super('http://127.0.0.1:' + server.address().port + path) }
    }
    const loadStock = () => stock.set('tea/green', 3)
    const show = ({ type, key, value }) => process.stdout.write([type, key, value].join(' '), () => process.exit())
    ${blocks(page, 'js').join('\n')}`
  expect(await outputOf('event-source', source, ['--experimental-eventsource'])).toContain('set tea/green 3')
})

describe.skipIf(!hasRedis)('the samples for a move from Redis', () => {
  async function startRedis(): Promise<string> {
    const server = await RedisServer.start()
    onTestFinished(() => server.end())
    return JSON.stringify(server.address)
  }

  test('the ioredis program gets the same results as its port', async () => {
    const [sample = ''] = blocks('docs/guide/data/from-redis.md', 'ts ioredis')
    expect(sample).toContain('new Redis()')
    const source = `
      ${sample.replace('new Redis()', `new Redis(${await startRedis()})`)}
      console.log(session.user, await redis.get('stock:tea'))
      redis.disconnect()`
    expect(await outputOf('ioredis', source)).toContain('ann 7')
  })

  test('a copied session stays valid although its stored date has passed', async () => {
    const source = `
      import { RedisStore } from 'connect-redis'
      import { createClient } from 'redis'
      import { memoryDriver, open } from 'troupe'
      import { sessionStore } from 'troupe/express-session'
      const redis = await createClient({ url: ${await startRedis()} }).connect()
      const troupe = await open({ driver: memoryDriver() })
      const [redisStore, troupeStore] = [new RedisStore({ client: redis }), sessionStore(troupe)]
      await redis.setEx('sess:a1', 3600, JSON.stringify({ user: 'ann', cookie: { expires: new Date(0) } }))
      ${blocks('docs/reference/data/redis-recipes.md', 'js').join('\n')}
      console.log('copied', (await troupeStore.get('a1')).user)
      await Promise.all([redis.quit(), troupe.close()])`
    expect(await outputOf('copy-sessions', source)).toContain('copied ann')
  })
})
