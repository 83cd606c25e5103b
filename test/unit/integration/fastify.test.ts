import { once } from 'node:events'
import { get } from 'node:http'
import Fastify, { type FastifyInstance } from 'fastify'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { type TroupePluginOptions, troupePlugin } from '../../../src/entry/fastify.ts'
import { defineMap, defineQueue, memoryDriver, open, type Troupe } from '../../../src/entry/index.ts'
import { gate } from './gate.ts'

const emails = defineQueue<string>('emails')
const visits = defineMap<number>('visits')

describe('troupePlugin', { tags: 'long' }, () => {
  let troupe: Troupe
  let app: FastifyInstance
  beforeEach(async () => {
    troupe = await open({ driver: memoryDriver() })
    app = Fastify()
  })
  afterEach(async () => {
    await app.close()
    await troupe.close()
  })
  const listen = (): Promise<string> => app.listen({ host: '127.0.0.1', port: 0 })

  test('routes in other scopes reach the Troupe, and the health route fails when the program retires', async () => {
    await app.register(troupePlugin, { troupe, health: '/ready' })
    await app.register(async (scope) => {
      scope.get('/', () => scope.troupe.map(visits).increment('ann'))
    })
    await app.inject('/')
    expect((await troupe.map(visits).get('ann'))?.value).toBe(1)
    expect((await app.inject('/ready')).json()).toEqual({ isReady: true, isWritable: true, reasons: [] })
    await troupe.retire({ notice: 0 })
    expect((await app.inject('/ready')).statusCode).toBe(503)
  })

  test('a worker starts only when the application is ready', async () => {
    const events: string[] = []
    const handled = gate()
    await troupe.queue(emails).send('ann')
    await app.register(troupePlugin, { troupe })
    app.work(emails, ({ value }) => {
      events.push(value)
      handled.open()
    })
    await app.register(async () => {
      for (let turn = 0; turn < 20; turn++) await new Promise(setImmediate)
      events.push('loaded')
    })
    await app.ready()
    await handled.opened
    expect(events).toEqual(['loaded', 'ann'])
  })

  test('closing finishes the requests, then the workers, then other plugins, and then closes the Troupe', async () => {
    const events: string[] = []
    const [asked, closing, working, answered] = [gate(), gate(), gate(), gate()]
    await app.register(troupePlugin, { troupe })
    void app.register(async (database) => {
      database.addHook(
        'onClose',
        async () => void events.push(`database ${(await troupe.map(visits).get('slow'))?.value}`),
      )
    })
    const handler: Parameters<typeof app.work<string, string>>[1] = async ({ value }, context) => {
      if (value !== 'slow') return context.result('sent')
      working.open()
      await answered.opened
      await troupe.map(visits).set('slow', 1)
      events.push('worker')
    }
    app.work(emails, handler, { concurrency: 2 })
    app.addHook('preClose', async () => closing.open())
    app.get('/', async () => {
      asked.open()
      await closing.opened
      return troupe.queue(emails).request('ann')
    })
    const answer = fetch(await listen())
    await troupe.queue(emails).send('slow')
    await Promise.all([asked.opened, working.opened])
    const closed = app.close()
    events.push(await (await answer).text())
    answered.open()
    await closed
    expect(events).toEqual(['sent', 'worker', 'database 1'])
    expect(troupe.signal.aborted).toBe(true)
  })

  test('an open event stream does not delay the shutdown', async () => {
    await app.register(troupePlugin, { troupe, timeout: 2 ** 31 })
    app.get('/', (_request, reply) => void reply.hijack().raw.writeHead(200).write(': begun\n\n'))
    const answer = await fetch(await listen(), { headers: { accept: 'text/event-stream' } })
    await app.close()
    await expect(answer.text()).rejects.toThrow('terminated')
  })

  test('a request that never ends is cut after half of the timeout', async () => {
    const asked = gate()
    await app.register(troupePlugin, { troupe, timeout: 20 })
    app.get('/', () => asked.open())
    const answer = fetch(await listen()).catch(() => 'cut')
    await asked.opened
    await app.close()
    expect(await answer).toBe('cut')
  })

  test('an open WebSocket is cut after half of the timeout', async () => {
    await app.register(troupePlugin, { troupe, timeout: 20 })
    app.server.on('upgrade', (_, socket) =>
      socket.write('HTTP/1.1 101 OK\r\nconnection: upgrade\r\nupgrade: websocket\r\n\r\n'),
    )
    const request = get(await listen(), { headers: { connection: 'upgrade', upgrade: 'websocket' } })
    const [, socket] = await once(request, 'upgrade')
    await Promise.all([once(socket.resume(), 'close'), app.close()])
    expect(troupe.signal.aborted).toBe(true)
  })

  test('a Troupe that two applications share closes with the second one', async () => {
    const other = Fastify()
    await other.register(troupePlugin, { troupe })
    await app.register(troupePlugin, { troupe })
    await other.close()
    expect((await troupe.health()).isReady).toBe(true)
    await app.close()
    expect(troupe.signal.aborted).toBe(true)
  })

  test.each([
    [{ troupe: Promise.resolve() }, '`troupe` must be the result of `await open()`'],
    [{ health: true }, "`health` must be a path such as '/ready'"],
    [{ timeout: -1 }, '`timeout` must be'],
    [{ helth: '/ready' }, "did you mean 'health'"],
  ])('the plugin refuses the options %o', async (options, message) => {
    const registering = app.register(troupePlugin, { troupe, ...options } as TroupePluginOptions)
    await expect(Promise.resolve(registering)).rejects.toThrow(message)
  })
})
