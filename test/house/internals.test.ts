/**
 * Checks the undocumented behaviour of Node, V8 and clients on which Troupe relies
 * (docs/decisions/0058-troupe-relies-on-few-internals.md). The code mostly falls back silently; these tests do not.
 */

import { execFileSync } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import { type AddressInfo, connect, createServer, type Server, Socket } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { GCProfiler } from 'node:v8'
import { ProxyTracerProvider } from '@opentelemetry/api'
import { NodeTracerProvider } from '@opentelemetry/sdk-trace-node'
import { Connection as KafkaConnection } from '@platformatic/kafka'
import { Decrypter, Encrypter, generateIdentity, identityToRecipient } from 'age-encryption'
import { Redis } from 'ioredis'
import pg from 'pg'
import { Connection } from 'rabbitmq-client'
import { expect, onTestFinished, test, vi } from 'vitest'
import { connectionOptions } from '../../src/adapter/rabbitmq/address.ts'
import { keepBytes } from '../../src/adapter/rabbitmq/body.ts'
import { emitChunksDirectly } from '../../src/platform/network/direct-socket.ts'
import { type Collection, garbageCollector } from '../../src/platform/system/garbage.ts'
import { blockerIn } from '../../src/platform/thread/blocker.ts'
import { HEAP_GROWTH } from '../../src/tool/cli/command/node/start-command.ts'

async function listening(): Promise<{ readonly server: Server; readonly port: number }> {
  const server = createServer().listen({ host: '127.0.0.1', port: 0 })
  onTestFinished(() => void server.close())
  await once(server, 'listening')
  return { server, port: (server.address() as AddressInfo).port }
}

async function accepted(server: Server): Promise<Socket> {
  const [far] = (await once(server, 'connection')) as [Socket]
  onTestFinished(() => void far.destroy())
  return far
}

test('Node passes each chunk of a socket to `push`, and reads on if that only emits the chunk', async () => {
  const { server, port } = await listening()
  const near = connect(port, '127.0.0.1')
  const [far] = (await once(server, 'connection')) as [Socket]
  onTestFinished(() => {
    for (const socket of [near, far]) socket.destroy()
  })
  const usual = vi.spyOn(far, 'push')
  far.on('data', () => {})
  emitChunksDirectly(far)
  const direct = vi.spyOn(far, 'push')
  for (const text of ['one', 'two', 'three']) {
    near.write(text)
    expect(String(await once(far, 'data'))).toBe(text)
  }
  expect(direct.mock.calls.map(([chunk]) => String(chunk))).toEqual(['one', 'two', 'three'])
  expect(usual).not.toHaveBeenCalled()
})

test('an accepted socket names its server', async () => {
  const { server, port } = await listening()
  const near = connect(port, '127.0.0.1')
  const far = await accepted(server)
  near.destroy()
  expect(Reflect.get(far, 'server')).toBe(server)
})

test.each<[Collection, RegExp]>([
  ['young', /^(Scavenge|MinorMark)/],
  ['everything', /^MarkSweepCompact$/],
])("V8 accepts `--expose-gc` at run time, and collects the garbage of '%s'", (what, type) => {
  const collect = garbageCollector()
  const profiler = new GCProfiler()
  profiler.start()
  collect(what)
  expect(profiler.stop().statistics.map(({ gcType }) => gcType)).toContainEqual(expect.stringMatching(type))
})

test('V8 knows the flag by which `troupe start` lets its heap grow', () => {
  const [name] = HEAP_GROWTH.split('=')
  expect(execFileSync(process.execPath, ['--v8-options'], { encoding: 'utf8' })).toContain(`${name} `)
})

test.each(['mjs', 'cjs'])('the stack of Node shows that code runs while a module is loaded (.%s)', (type) => {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-internals-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const file = join(directory, `slow.${type}`)
  writeFileSync(file, 'console.log(new Error().stack)')
  const stack = execFileSync(process.execPath, [file], { encoding: 'utf8' })
  const blocked = { stack, isStarting: false, ownFiles: [] }
  expect(blockerIn({ ...blocked, isActor: true })).toContain(`slow.${type}`)
  expect(blockerIn({ ...blocked, isActor: false })).toBeUndefined()
})

test('the API of OpenTelemetry has a tracer from `getDelegateTracer` only after a provider was registered', () => {
  const proxy = new ProxyTracerProvider()
  expect(proxy.getDelegateTracer('troupe')).toBeUndefined()
  proxy.setDelegate(new NodeTracerProvider())
  expect(proxy.getDelegateTracer('troupe')).toBeDefined()
})

test("ioredis says `isn't writeable` of a command that it has not sent", async () => {
  const { port } = await listening()
  const client = new Redis({ host: '127.0.0.1', port, lazyConnect: true, enableOfflineQueue: false })
  onTestFinished(() => client.disconnect())
  await expect(client.get('key')).rejects.toThrow(/isn't writeable/)
})

test('the client of RabbitMQ keeps its socket in `_socket`, and passes a signal on to it', async () => {
  const { server, port } = await listening()
  const end = new AbortController()
  const login = { username: 'test', password: 'test' }
  const connection = new Connection(connectionOptions(new URL(`amqp://127.0.0.1:${port}`), login, end.signal))
  connection.on('error', () => {})
  onTestFinished(() => connection.unsafeDestroy())
  await accepted(server)
  const socket: Socket = Reflect.get(connection, '_socket')
  expect(socket).toBeInstanceOf(Socket)
  end.abort()
  expect(socket.destroyed).toBe(true)
})

test('the client of RabbitMQ reads headers by `_onHeader`, and then decodes no body that `keepBytes` protects', async () => {
  const require = createRequire(import.meta.url)
  const inClient = createRequire(require.resolve('rabbitmq-client'))
  const [{ Channel }, { Cmd }] = [inClient('./Channel.js'), inClient('./codec.js')]
  const channel = new Channel(1, { _opt: { frameMax: 4096 }, _socket: new Socket() })
  keepBytes(channel)
  const returned = once(channel, 'basic.return')
  const payload = Buffer.from('{ "id": 12345678901234567890 }')
  channel._onMethod({ methodId: Cmd.BasicReturn, params: {} })
  channel._onHeader({ bodySize: payload.length, fields: { contentType: 'application/json' } })
  channel._onBody({ payload })
  const [message] = await returned
  expect(message.body).toEqual(payload)
  expect(message).not.toHaveProperty('contentEncoding')
})

test('the client of Kafka reads its socket with one listener', async () => {
  const { server, port } = await listening()
  const client = new KafkaConnection('test')
  await Promise.all([accepted(server), client.connect('127.0.0.1', port)])
  onTestFinished(() => void client.socket.destroy())
  expect(client.socket.listeners('data')).toHaveLength(1)
})

test('`pg` logs in by `startup` of its connection, which can send a cancel request instead', async () => {
  const { server, port } = await listening()
  const client = new pg.Client({ host: '127.0.0.1', port, ssl: false })
  expect(client).toMatchObject({ processID: null, secretKey: null })
  Reflect.set(client.connection, 'startup', () =>
    Reflect.get(client.connection, 'cancel').call(client.connection, 1, 2),
  )
  client.connect().catch(() => {})
  const [request] = await once(await accepted(server), 'data')
  expect(request.toString('hex')).toBe('0000001004d2162e0000000100000002')
})

test('`pg` shows that a client has ended by `_ending`, beside `_queryable`', async () => {
  const client = new pg.Client()
  expect(client).toMatchObject({ _queryable: true, _ending: false })
  await client.end()
  expect(client).toMatchObject({ _ending: true })
})

test.each([
  ['password must be a', 'crypto/sasl.js'],
  ['does not support SSL', 'connection.js'],
])('`pg` still has the text "%s" for an error', (text, file) => {
  expect(readFileSync(createRequire(import.meta.url).resolve(`pg/lib/${file}`), 'utf8')).toContain(text)
})

test('`age-encryption` says `no identity matched` of a file for another key', async () => {
  const [encrypter, decrypter] = [new Encrypter(), new Decrypter()]
  encrypter.addRecipient(await identityToRecipient(await generateIdentity()))
  decrypter.addIdentity(await generateIdentity())
  await expect(decrypter.decrypt(await encrypter.encrypt('text'))).rejects.toThrow(/^no identity matched/)
})

test('fake timers mark a faked function with the property `clock`', () => {
  vi.useFakeTimers({ toFake: ['setTimeout'] })
  onTestFinished(() => void vi.useRealTimers())
  expect(Object.hasOwn(setTimeout, 'clock')).toBe(true)
})
