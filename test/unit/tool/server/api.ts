/** The HTTP API without sockets. */

import { readFileSync } from 'node:fs'
import { Ajv2020 } from 'ajv/dist/2020.js'
import { createTroupe } from '../../../../src/api/runtime/open-troupe.ts'
import type { Troupe } from '../../../../src/api/runtime/troupe.ts'
import { SeededRandom } from '../../../../src/base/random.ts'
import type { Clock, Scheduler } from '../../../../src/base/time.ts'
import { memoryDriver } from '../../../../src/entry/testing/memory.ts'
import { RealClock, RealScheduler } from '../../../../src/platform/system/clock.ts'
import { SeriesStore } from '../../../../src/telemetry/metric/series.ts'
import { TraceStore } from '../../../../src/telemetry/trace/store.ts'
import { makeToken } from '../../../../src/tool/server/access/token.ts'
import type { HttpAnswer, HttpRequest } from '../../../../src/tool/server/http/exchange.ts'
import type { HealthAnswer } from '../../../../src/tool/server/schema/answer/cluster.ts'
import type { Answers } from '../../../../src/tool/server/schema/answer/table.ts'
import { type ApiPorts, answerRequest } from '../../../../src/tool/server/server.ts'
import { ROOM } from '../../../../src/tool/server/service/peer-servers.ts'
import {
  type Connected,
  openServices,
  type ServerPorts,
  type Services,
} from '../../../../src/tool/server/service/services.ts'
import { signer } from '../../../../src/tool/telemetry/signer.ts'

/** The OpenAPI document that clients get. An answer may have only members that the document describes. */
const DOCUMENT = JSON.parse(
  readFileSync(new URL('../../../../docs/reference/openapi.json', import.meta.url), 'utf8'),
  (_, part: unknown) =>
    typeof part === 'object' && part !== null && 'properties' in part && 'type' in part
      ? { ...part, additionalProperties: false }
      : part,
)
const schemas = new Ajv2020({ strict: false }).addSchema(DOCUMENT, 'openapi')

function checkAnswer(place: string, status: number, answer: unknown): void {
  const [method = '', path = ''] = place.split(/[ ?]/)
  const responses = DOCUMENT.paths[path]?.[method.toLowerCase()]?.responses
  if (responses === undefined) return
  const code = responses[status] === undefined ? 'default' : status
  const pointer = ['paths', path.replaceAll('/', '~1'), method.toLowerCase(), 'responses', code, 'content']
  const schema = { $ref: `openapi#/${pointer.join('/')}/application~1json/schema` }
  if (!schemas.validate(schema, answer)) throw new Error(`${place} breaks its schema: ${schemas.errorsText()}`)
}

export interface Reply {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  readonly body: unknown
  readonly undo?: (() => void) | undefined
}

export interface AskOptions {
  readonly headers?: Readonly<Record<string, string>>
  /** Sent as JSON; a string or bytes are sent as they are. */
  readonly body?: unknown
  readonly signal?: AbortSignal
  /** Aborts when the server is about to close. Default: `signal`. */
  readonly lasting?: AbortSignal
}

/** The engine behind a server; default: a memory driver. The servers of one cluster need different seeds. */
interface Engine {
  readonly driver?: Parameters<typeof createTroupe>[0]['driver']
  readonly seed?: number
}

export class TestApi {
  readonly clock: Clock
  readonly troupe: Troupe
  readonly failures: unknown[] = []
  /** The codes with which limits have refused requests. */
  readonly refusals: string[] = []
  readonly traces = new TraceStore()
  readonly measured: SeriesStore = new SeriesStore()
  readonly series: Connected['series'] = ({ names, minutes }) =>
    this.measured.read(names, minutes, this.clock.wallTime())
  health: HealthAnswer = { state: 'ready' }
  /** Assign another signer to revoke all tokens. */
  signer = signer(new TextEncoder().encode('a key for tests'))
  readonly #ports: ServerPorts
  readonly #room: Troupe
  readonly #queueTime: Connected['queueTime']
  readonly within: Connected['within']
  #api: ApiPorts | undefined

  constructor(time?: Clock & Scheduler, { driver = memoryDriver(), seed = 1 }: Engine = {}) {
    const clock = time ?? new RealClock()
    this.clock = clock
    const random = new SeededRandom(seed)
    this.#ports = { clock, scheduler: time ?? new RealScheduler(clock), random }
    this.troupe = createTroupe({ driver, ...this.#ports })
    this.within = (namespace) => createTroupe({ driver, ...this.#ports, namespace })
    this.#queueTime = async (queue, options) => driver.messages?.time?.(queue, options)
    this.#room = createTroupe({ driver, ...this.#ports, room: ROOM })
  }

  /** @param time the time of the server; default: that of the machine */
  static async open(time?: Clock & Scheduler, engine?: Engine): Promise<TestApi> {
    const api = new TestApi(time, engine)
    const { troupe } = api
    const services = await openServices(api.#ports, {
      troupe,
      within: api.within,
      room: api.#room,
      queueTime: api.#queueTime,
      isClient: false,
      store: api.traces,
      series: api.series,
      health: () => api.health,
    })
    api.#api = api.#apiOn(services)
    return api
  }

  token(...grants: readonly string[]): string {
    return makeToken({ grants }, this.signer)
  }

  /** The answer of a route that must succeed. `query` begins with `?`. */
  async get<Place extends keyof Answers>(place: Place, query = '', body?: unknown): Promise<Answers[Place]> {
    const { status, body: answer } = await this.ask(`${place}${query}`, { body })
    if (status === 200) return answer as Answers[Place]
    throw new Error(`${place}${query} has the answer ${status}: ${JSON.stringify(answer)}`)
  }

  /** @param place a method and an address, such as `GET /api/queues?limit=1` */
  async ask(place: string, options: AskOptions = {}): Promise<Reply> {
    const over = new AbortController()
    const { status, headers, body, undo } = await this.send(place, { signal: over.signal, ...options })
    // A real server aborts the signals of each request at its end.
    over.abort()
    const answer: unknown = JSON.parse(typeof body === 'string' ? body : '')
    checkAnswer(place, status, answer)
    return { status, headers, body: answer, undo }
  }

  async send(place: string, { headers = {}, body = '', signal, lasting }: AskOptions = {}): Promise<HttpAnswer> {
    const [method = '', address = ''] = place.split(/ (.*)/s, 2)
    const url = new URL(address, 'http://127.0.0.1')
    const all: Readonly<Record<string, string>> = {
      host: '127.0.0.1:7480',
      authorization: `Bearer ${this.token('admin')}`,
      'content-type': 'application/json',
      ...headers,
    }
    const request: HttpRequest = {
      method,
      path: decodeURIComponent(url.pathname),
      query: url.searchParams,
      header: (name) => all[name],
      arrivedAt: '127.0.0.1',
      signal: signal ?? new AbortController().signal,
      lasting: lasting ?? signal ?? new AbortController().signal,
      body: async () => {
        if (body instanceof Uint8Array) return body
        return new TextEncoder().encode(typeof body === 'string' ? body : JSON.stringify(body))
      },
    }
    if (this.#api === undefined) throw new Error('open the API first')
    return answerRequest(this.#api, request)
  }

  async close(): Promise<void> {
    await this.troupe.close()
    await this.#room.close()
  }

  #apiOn(services: Services): ApiPorts {
    const present = (): ApiPorts['signer'] => this.signer
    return {
      clock: this.clock,
      get signer() {
        return present()
      },
      hosts: ['ops.example.org'],
      health: () => this.health,
      services: () => services,
      file: async ({ path }) => (path === '/' ? { status: 200, headers: {}, body: '{"page":true}' } : undefined),
      failed: (_, error) => this.failures.push(error),
      refused: ({ code }) => this.refusals.push(code),
    }
  }
}
