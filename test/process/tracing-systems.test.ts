import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterEach, expect, test } from 'vitest'
import { defineActor } from '../../src/api/actor/server/definition.ts'
import { defineMap } from '../../src/api/data/map/map.ts'
import { defineQueue } from '../../src/api/message/queue.ts'
import { fixedDelay } from '../../src/api/message/retry.ts'
import { open } from '../../src/platform/open.ts'
import { httpKey } from '../../src/platform/telemetry/http-key.ts'
import { SPAN_ATTRIBUTES } from '../../src/telemetry/trace/attribute.ts'
import { makeToken, ownerAt } from '../../src/tool/server/access/token.ts'
import type { TraceAnswer, TracesAnswer } from '../../src/tool/server/schema/answer/telemetry.ts'
import { signer } from '../../src/tool/telemetry/signer.ts'
import { optionOf } from '../campaign.ts'
import { partsUs, totalUs } from '../unit/telemetry/trace/parts.ts'
import { endAll, main, OsProcess, until } from './os-process.ts'
import {
  byId,
  hasZipkin,
  ofStore,
  type ShownSpan,
  startJaeger,
  startZipkin,
  type TracingSystem,
} from './tracing-systems.ts'

const SECRET = 'a secret for the tests of tracing'
const users = defineMap<number>('users')
const mails = defineQueue<string>('mails', { retry: fixedDelay(10) })

afterEach(endAll)

class TracedNode {
  readonly address: string
  readonly #url: string

  private constructor({ address, http }: { readonly address: string; readonly http: string }) {
    this.address = address
    this.#url = http
  }

  static async start(systems: readonly TracingSystem[]): Promise<TracedNode> {
    const options = ['--listen', '127.0.0.1:0', '--http', '127.0.0.1:0', ...systems.flatMap(({ option }) => option)]
    const server = new OsProcess(process.execPath, [main, 'start', '--json', ...options], { TROUPE_SECRET: SECRET })
    await server.says('"ready"')
    const node = new TracedNode(JSON.parse(server.stdout))
    // The node is ready before its telemetry thread collects spans, and programs make none until then.
    await until(async () => Object.hasOwn((await node.read('/api/traces')) as object, 'items'))
    return node
  }

  async read(path: string): Promise<unknown> {
    const token = makeToken(ownerAt(Date.now()), signer(httpKey({ secret: SECRET, secretFile: undefined }, () => {})))
    const answer = await fetch(`${this.#url}${path}`, { headers: { authorization: `Bearer ${token}` } })
    return answer.json()
  }

  /** The trace of the message, once it was acknowledged. */
  async traceOf(message: string): Promise<TraceAnswer> {
    let found: TraceAnswer | undefined
    await until(async () => {
      const { items } = (await this.read(`/api/traces?filter=messaging.message.id%3D${message}`)) as TracesAnswer
      const [trace] = items
      if (trace !== undefined) found = (await this.read(`/api/trace?id=${trace.traceId}`)) as TraceAnswer
      return found?.spans.some(({ name }) => name === 'settle mails') === true
    })
    if (found === undefined) throw new Error('there is no trace')
    return found
  }
}

/**
 * Makes an HTTP request that sends a message, and returns the message's id. Its handler calls an actor, which writes to
 * a map, and fails once.
 */
async function sendMail(address: string, delay: number): Promise<string> {
  await using client = await open({ connect: [address], secret: SECRET })
  // Make a first call, because programs make spans only once they know that their node collects them.
  await client.cluster.status()
  const handled: string[] = []
  const note = async (_self: unknown, attempt: number): Promise<void> => {
    await client.map(users).set('ann', attempt)
  }
  const postman = await client.spawn(defineActor('postman', { state: () => 0, handlers: { note } }))
  const worker = client.queue(mails).work(async ({ id, attempt }) => {
    await postman.call.note(attempt)
    if (attempt === 1) throw new Error('try again')
    handled.push(id)
  })
  await using server = createServer(({ headers }, response) => {
    const send = async (): Promise<void> => void response.end((await client.queue(mails).send('hello', { delay })).id)
    client.trace('POST /mails', send, { headers }).catch(() => response.destroy())
  }).listen(0, '127.0.0.1')
  await once(server, 'listening')
  const id = await (
    await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}`, { method: 'POST' })
  ).text()
  await until(() => handled.includes(id))
  await worker.drain()
  return id
}

test.skipIf(!hasZipkin)('Zipkin shows the same trace as the console (it is skipped without Zipkin)', async () => {
  await using zipkin = await startZipkin()
  const { inConsole, inSystems, attributes } = await traceMail([zipkin], 100)
  expectAllSteps(inConsole)
  expect(inConsole.filter(({ hasFailed }) => hasFailed)).toHaveLength(1)
  expect(inSystems).toEqual([inConsole])
  expect(attributes.filter((name) => !(name in SPAN_ATTRIBUTES))).toEqual([])
})

test('Jaeger and Zipkin show the same trace as the console', { tags: 'campaign' }, async () => {
  await using jaeger = await startJaeger(optionOf('jaeger') ?? '')
  await using zipkin = await startZipkin()
  const { inConsole, inSystems, spans } = await traceMail([jaeger, zipkin], 5_000)
  expectAllSteps(inConsole)
  expect(inSystems).toEqual([inConsole, inConsole])
  expect(Math.abs(partsUs(spans) / totalUs(spans) - 1)).toBeLessThan(0.05)
})

function expectAllSteps(spans: readonly ShownSpan[]): void {
  const names = spans.map(({ name }) => name)
  expect(names).toEqual(
    expect.arrayContaining(['post /mails', 'send mails', 'postman/note', 'set users', 'troupe.sync']),
  )
  expect(names.filter((name) => name === 'process mails')).toHaveLength(2)
}

interface Shown {
  readonly spans: TraceAnswer['spans']
  readonly inConsole: readonly ShownSpan[]
  readonly inSystems: readonly (readonly ShownSpan[])[]
  /** The names of all attributes. */
  readonly attributes: readonly string[]
}

async function traceMail(systems: readonly TracingSystem[], delay: number): Promise<Shown> {
  const node = await TracedNode.start(systems)
  const { traceId, spans } = await node.traceOf(await sendMail(node.address, delay))
  const shown = systems.map(async (system) => {
    await until(async () => (await system.show(traceId)).length >= spans.length)
    return system.show(traceId)
  })
  const attributes = spans.flatMap((span) => Object.keys(span.attributes))
  return { spans, inConsole: spans.map(ofStore).sort(byId), inSystems: await Promise.all(shown), attributes }
}
