import { execFile, execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { cpSync, mkdtempSync, rmSync } from 'node:fs'
import { connect } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest'
import { z } from 'zod'
import { defineQueue, defineTopic, type OpenOptions, open, type Troupe } from '../../src/entry/index.ts'
import { keyOf } from '../../src/platform/telemetry/http-key.ts'
import { driverOfUrl } from '../../src/tool/cli/client/engine-url.ts'
import { makeToken } from '../../src/tool/server/access/token.ts'
import { signer } from '../../src/tool/telemetry/signer.ts'
import { endAll, freePorts, OsProcess, root, until } from '../process/os-process.ts'
import { Postgres } from '../process/postgres.ts'
import { hasNats, NatsServer } from './nats-server.ts'
import { hasRedis, RedisServer } from './redis-server.ts'
import { onEngine } from './tool-terminal.ts'

const SECRET = 'the secret of the tests of the tools'
const POLL = { timeout: 120_000 }

type Ask = (request: string, grants?: readonly string[]) => Promise<{ readonly status: number; readonly text: string }>

// Loading a client would use up the time that the first command has to connect.
beforeAll(() => Promise.all([import('pg'), import('ioredis'), import('@nats-io/transport-node')]))
afterAll(endAll)

/** Returns a function that sends a request such as `GET /api/queues`, with a token that has these grants. */
function askingAt(url: string): Ask {
  return async (request, grants = ['admin']) => {
    const [, method = '', path = '', body] = /^(\S+) (\S+)(?: (.*))?$/.exec(request) ?? []
    const token = grants.length === 0 ? '' : makeToken({ grants }, signer(keyOf(Buffer.from(SECRET))))
    const headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
    const response = await fetch(url + path, { method, headers, body: body ?? null })
    return { status: response.status, text: await response.text() }
  }
}

async function serve(options: object): Promise<{ readonly troupe: Troupe; readonly ask: Ask; readonly port: number }> {
  const [port = 0] = await freePorts(1)
  const http = `127.0.0.1:${port}`
  const troupe = await open({ ...options, http, secret: SECRET } as OpenOptions)
  onTestFinished(() => troupe.close())
  return { troupe, ask: askingAt(`http://${http}`), port }
}

async function startConsole(engine: string): Promise<{ readonly served: OsProcess; readonly ask: Ask }> {
  const words = [join(root, 'bundle/cli/main.js'), 'console', '--http', '127.0.0.1:0', '--json']
  const served = new OsProcess(process.execPath, words, { TROUPE_ENGINE: engine, TROUPE_SECRET: SECRET })
  await until(() => served.stdout.includes('\n') || !served.isRunning)
  return { served, ask: askingAt(JSON.parse(served.stdout).http) }
}

async function output(engine: string, line: string): Promise<string> {
  const { code, out, errors } = await onEngine(engine, line)
  if (code !== 0) throw new Error(`troupe ${line}: ${errors}`)
  return out
}

/** Leaves two waiting messages, and a group that is one record behind. */
async function fill(engine: string): Promise<void> {
  for (const line of [
    'queue send mails one',
    'queue send mails two',
    'topic publish orders one --key a',
    'topic tail orders --group billing --from earliest --limit 1',
    'topic publish orders two --key a',
  ])
    await output(engine, line)
}

function testQueuesAndTopics(address: () => string): void {
  test('commands, the HTTP API and the metrics show the same queue and the same lag', async () => {
    await fill(address())
    expect(await output(address(), 'queues')).toMatch(/mails +2 /)
    expect(await output(address(), 'top --every 100ms')).toMatch(/mails +2 .*orders +billing +1 /s)
    const { ask } = await serve({ driver: await driverOfUrl(address()) })
    expect(JSON.parse((await ask('GET /api/queue?queue=mails')).text)).toMatchObject({ waiting: 2, schedules: [] })
    const metrics = async (): Promise<string> => (await ask('GET /metrics')).text
    await expect
      .poll(metrics, POLL)
      .toMatch(/_messages\{queue="mails",state="waiting"\} 2\n.*_records\{topic="orders",group="billing"\} 1\n/s)
  })

  test('`doctor` names the offset of the record before which a group has stopped', async () => {
    const { troupe } = await serve({ driver: await driverOfUrl(address()) })
    await troupe.topic(defineTopic('prices', { partitions: 1 })).publishAll([1, 2, 'three', 4], { key: 'tea' })
    const prices = troupe.topic(defineTopic('prices', { partitions: 1, schema: z.number() }))
    const read: number[] = []
    const reading = async (): Promise<void> => {
      for await (const { records } of prices.subscribe({ group: 'till', autoCommit: true }))
        read.push(...records.map(({ value }) => value))
    }
    void reading()
    const doctor = async (): Promise<string> => (await onEngine(address(), 'doctor --json')).out
    await expect.poll(doctor, POLL).toContain("has not passed offset 2 of partition 0 of 'prices'")
    expect(read).toEqual([1, 2])
  })

  test('a request needs a token with its right, and the audit lists the actions of administrators', async () => {
    const { ask } = await serve({ driver: await driverOfUrl(address()) })
    const send = 'POST /api/messages?queue=letters {"value":1}'
    expect([await ask(send, []), await ask(send, ['read'])]).toMatchObject([{ status: 401 }, { status: 403 }])
    expect(await ask(send)).toMatchObject({ status: 200 })
    const { messages } = JSON.parse((await ask('POST /api/receive?queue=letters')).text)
    const settling = JSON.stringify({ receipt: messages[0].receipt, outcome: 'acknowledge' })
    expect(await ask(`POST /api/settle?queue=letters ${settling}`)).toMatchObject({ status: 200 })
    const { items } = JSON.parse((await ask('GET /api/audit')).text)
    const sending = { action: 'POST /api/messages', name: 'letters' }
    expect(items).toMatchObject([sending, { ...sending, error: 'FORBIDDEN', count: 1 }])
  })
}

function testMessages(address: () => string): void {
  test('the HTTP API lists messages by time, and a quick count spares later ones', async () => {
    const { troupe, ask } = await serve({ driver: await driverOfUrl(address()) })
    const queue = troupe.queue(defineQueue('many'))
    const get = async (path: string) => JSON.parse((await ask(`GET /api/${path}&queue=many`)).text)
    const twoPages = async (state: string): Promise<unknown[]> => {
      const path = `messages?order=time&limit=1&payloads=true&state=${state}`
      const { items, next } = await get(path)
      return [items[0].value, (await get(`${path}&after=${next}`)).items[0].value]
    }
    await queue.sendAll(Array.from({ length: 1001 }, (_, at) => at))
    const { shown } = await get('selection?what=all&quick=true')
    expect(shown).toMatch(/^until/)
    expect(await twoPages('waiting')).toEqual([0, 1])
    for (const dead of [1, 2]) {
      await queue.send(dead, { ttl: 1 })
      await expect.poll(() => queue.stats(), POLL).toMatchObject({ dead })
    }
    expect(await twoPages('dead')).toEqual([2, 1])
    for await (const { id } of queue.peek({ limit: 2 })) await queue.remove(id)
    const deletion = `POST /api/queue/delete?queue=many&shown=${shown}`
    expect(await ask(deletion)).toMatchObject({ status: 409 })
    await queue.purge('dead')
    expect(await ask(deletion)).toMatchObject({ status: 200 })
  })
}

describe.skipIf(Postgres.programs() === undefined)('the tools on PostgreSQL (skipped without it)', () => {
  let server: Postgres
  const inSchema = (schema: string): string => `${server.address}?schema=${schema}`
  beforeAll(async () => {
    server = await Postgres.start()
  })
  afterAll(() => server?.end())

  testQueuesAndTopics(() => server.address)
  testMessages(() => server.address)

  test('`queue peek` and `export queue` include the message that a worker has', async () => {
    const { troupe } = await serve({ driver: await driverOfUrl(server.address) })
    const queue = troupe.queue(defineQueue('held'))
    await queue.send('taken')
    await queue.receive({ consumer: 'ann' })[Symbol.asyncIterator]().next()
    expect(await output(server.address, 'queue peek held')).toMatch(/ann.*taken/)
    expect(await output(server.address, 'export queue held')).toContain('taken')
  })

  test('an HTTP worker loses no place of a rate, and gets no message that a program has purged', async () => {
    const { troupe, ask } = await serve({ driver: await driverOfUrl(server.address) })
    const rate = { limit: 3, per: '1h' } as const
    for (const [name, options] of Object.entries({ rate: { rate }, keyed: { perKey: { rate } }, purged: {} })) {
      const queue = troupe.queue(defineQueue(name, options))
      for (const job of [1, 2, 3]) await queue.send(job, { key: 'ann' })
      const receive = async (wait: string): Promise<{ receipt: string }[]> =>
        JSON.parse((await ask(`POST /api/receive?queue=${name}&wait=${wait}`)).text).messages
      for (const _ of [1, 2]) {
        const settlements = (await receive('20s')).map(({ receipt }) => ({ receipt, outcome: 'acknowledge' }))
        await ask(`POST /api/messages/settle?queue=${name} ${JSON.stringify({ settlements })}`)
      }
      if (name === 'purged') await queue.purge()
      else await until(async () => (await queue.stats()).consumers.length === 0)
      expect(await receive(name === 'purged' ? '0' : '20s')).toHaveLength(name === 'purged' ? 0 : 1)
    }
  })

  test('a command that looks creates no tables in a mistyped schema', async () => {
    for (const line of ['status', 'queues', 'map get users ann', 'queue purge mails', 'console']) {
      const errors = expect.stringContaining("NOT_FOUND: this database has no tables of Troupe in the schema 'typo'")
      expect(await onEngine(inSchema('typo'), line)).toMatchObject({ code: 1, errors })
    }
    expect(await server.run("SELECT count(*) FROM pg_namespace WHERE nspname = 'typo'")).toBe('0')
  })

  test('a schedule fires for a worker, and not for commands that look', async () => {
    const engine = inSchema('timed')
    await output(engine, 'schedule set reports beat due --every 1s')
    // The command `doctor` takes a second, after which the schedule is due.
    for (const line of ['doctor', 'top --every 100ms', 'schedules']) await output(engine, line)
    expect(await server.run('SELECT count(*) FROM timed.messages')).toBe('0')
    expect(await output(engine, 'queue work reports --limit 1')).toContain('due')
  })

  test('the command finds `pg` in the project in which it runs, and elsewhere names the install command', async () => {
    const installed = mkdtempSync(join(tmpdir(), 'troupe-global-'))
    onTestFinished(() => rmSync(installed, { recursive: true }))
    for (const name of ['bundle', 'package.json']) cpSync(join(root, name), join(installed, name), { recursive: true })
    const words = [join(installed, 'bundle/cli/main.js'), '--engine', inSchema('global'), 'map', 'set', 'm', 'k', 'v']
    const runIn = (cwd: string): Promise<unknown> => promisify(execFile)(process.execPath, words, { cwd, env: {} })
    await expect(runIn(installed)).rejects.toThrow('run `npm install pg@8`')
    await runIn(root)
    expect(await output(inSchema('global'), 'map get m k')).toContain('v')
  })

  test.skipIf(!hasRedis)('topics in another engine appear beside the queues of PostgreSQL', async () => {
    const cache = await RedisServer.start()
    onTestFinished(() => cache.end())
    const both = `${inSchema('mixed')} topics=${cache.address}`
    await fill(both)
    expect(await output(both, 'top --every 100ms')).toMatch(/postgres and redis.*mails +2 .*orders +billing +1 /s)
    expect(await output(inSchema('mixed'), 'topics')).not.toContain('orders')
    const drivers = { topics: await driverOfUrl(cache.address) }
    const { ask } = await serve({ driver: await driverOfUrl(inSchema('mixed')), drivers })
    const metrics = async (): Promise<string> => (await ask('GET /metrics')).text
    await expect.poll(metrics, POLL).toContain('troupe_group_lag_records{topic="orders",group="billing"} 1\n')
    expect((await ask('GET /api/topics')).text).toContain('orders')
  })

  test('the server of a node with `drivers` answers while the application blocks its event loop', {
    tags: 'long',
  }, async () => {
    const { port } = await serve({ drivers: { queues: await driverOfUrl(server.address) } })
    const probe = `fetch('http://127.0.0.1:${port}/live').then((answer) => answer.text()).then(console.log)`
    expect(execFileSync(process.execPath, ['-e', probe], { encoding: 'utf8', timeout: 20_000 })).toContain('live')
  })

  test('`close` ends a connection whose request never arrives whole', { tags: 'long' }, async () => {
    const { troupe, ask, port } = await serve({ driver: await driverOfUrl(server.address) })
    const socket = connect(port, '127.0.0.1').resume()
    await new Promise((resolve) => socket.write('GET /live HTTP/1.1\r\n', resolve))
    expect((await ask('GET /live')).status).toBe(200)
    await Promise.all([once(socket, 'close'), troupe.close()])
  })

  test('`troupe console` serves an engine that is named for one kind of data', { tags: 'long' }, async () => {
    await output(inSchema('single'), 'queue send mails one')
    const { served, ask } = await startConsole(`queues=${inSchema('single')}`)
    expect((await ask('GET /api/queues')).text).toContain('mails')
    await served.end('SIGTERM')
  })

  test('`troupe console` reports an outage of the engine, and stays alive through it', async () => {
    await output(inSchema('served'), 'queue send mails one')
    const { served, ask } = await startConsole(inSchema('served'))
    const shows = (path: string, text: string): Promise<void> =>
      expect.poll(async () => (await ask(`GET ${path}`)).text, POLL).toContain(text)
    await shows('/', '<div id="console"')
    await shows('/writable', '"isWritable":true')
    await server.kill()
    await shows('/writable', '"isWritable":false')
    await shows('/api/cluster', '"severity":"error"')
    await shows('/metrics', 'troupe_engine_answered{kind="queue"} 0')
    expect((await ask('GET /metrics')).text).not.toContain('troupe_queue_messages')
    await server.restart()
    await shows('/metrics', 'troupe_queue_messages{queue="mails",state="waiting"} 1')
    expect(await served.end('SIGTERM')).toMatchObject({ code: 0 })
  })
})

describe.skipIf(!hasRedis)('the tools on Redis (skipped without it)', () => {
  let server: RedisServer
  beforeAll(async () => {
    server = await RedisServer.start()
  })
  afterAll(() => server?.end())

  test('commands and routes that look write no key', async () => {
    for (const line of ['status', 'doctor', 'queues', 'topics']) await output(server.address, line)
    const { ask } = await serve({ driver: await driverOfUrl(server.address) })
    for (const path of ['/api/audit', '/api/cluster', '/metrics']) expect((await ask(`GET ${path}`)).status).toBe(200)
    expect(server.control('dbsize')).toBe('0')
  })

  testQueuesAndTopics(() => server.address)
  testMessages(() => server.address)

  test('the HTTP API deletes the counted dead letters that fit a filter', async () => {
    const { troupe, ask } = await serve({ driver: await driverOfUrl(server.address) })
    const queue = troupe.queue(defineQueue('bounces'))
    for (const key of ['kept', 'gone']) await queue.send(key, { key, ttl: 1 })
    await expect.poll(() => queue.stats(), POLL).toMatchObject({ dead: 2 })
    const selection = 'queue=bounces&what=dead&filter=gone'
    const { shown } = JSON.parse((await ask(`GET /api/selection?${selection}`)).text)
    expect((await ask(`POST /api/queue/purge?${selection}&shown=${shown}`)).text).toContain('"changed":1')
    expect(await output(server.address, 'queue peek bounces --state dead')).toContain('kept')
  })

  test('`export queue` fails while a worker has a message, which Redis cannot list', async () => {
    const { troupe } = await serve({ driver: await driverOfUrl(server.address) })
    const queue = troupe.queue(defineQueue('held'))
    await queue.send('taken')
    for (const line of ['queue peek held', 'export queue held'])
      expect(await output(server.address, line)).toContain('taken')
    await queue.receive()[Symbol.asyncIterator]().next()
    expect(await onEngine(server.address, 'export queue held')).toMatchObject({ code: 1 })
  })

  test('a command names what the engine lacks', async () => {
    const errors = expect.stringContaining("UNSUPPORTED: the driver 'redis' does not support locks")
    expect(await onEngine(server.address, 'locks')).toMatchObject({ code: 1, errors })
    for (const line of ['workflows', 'workflow runs', 'workflow watch']) {
      expect(await onEngine(server.address, line)).toMatchObject({
        code: 1,
        errors: expect.stringContaining('UNSUPPORTED'),
      })
    }
    expect(await output(server.address, 'status')).toMatch(/lacks +schedules, locks, workflows, actors/)
  })
})

describe.skipIf(!hasNats)('the tools on NATS (skipped without it)', () => {
  let server: NatsServer
  beforeAll(async () => {
    server = await NatsServer.start()
  })
  afterAll(() => server?.end())

  test('the lag of a group does not count the records of other partitions', async () => {
    const engine = `${server.address}?prefix=spread`
    const lines = Array.from({ length: 40 }, (_, value) => JSON.stringify({ key: `k${value}`, value }))
    await onEngine(engine, 'import topic orders', lines.join('\n'))
    await output(engine, 'topic reset orders billing --to earliest')
    expect(await output(engine, 'top --every 100ms')).toMatch(/orders +billing +40 /)
  })

  test('no tool claims that a queue has no workers, because NATS does not tell them', async () => {
    const engine = `${server.address}?prefix=untold`
    await output(engine, 'queue send mails one')
    expect(await output(engine, 'queues')).toMatch(/mails +1 .* - +open/)
    expect(await output(engine, 'queue stats mails')).toContain('the engine does not tell the workers')
  })

  testQueuesAndTopics(() => server.address)
})
