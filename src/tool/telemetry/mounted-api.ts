/** The services of the HTTP API for a server of the application. They run in its thread, and share its driver. */

import { waitAtMost } from '../../api/data/waiting.ts'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { JoinedSignal, onAbort } from '../../call/aborts.ts'
import type { Mountable } from '../../platform/telemetry/mountable.ts'
import { placeOfThread } from '../../platform/thread/thread-file.ts'
import { HTTP } from '../../telemetry/log/limits.ts'
import { TraceStore } from '../../telemetry/trace/store.ts'
import { grantText } from '../server/access/grant.ts'
import type { Identity } from '../server/access/token.ts'
import type { HttpAnswer, HttpRequest } from '../server/http/exchange.ts'
import type { HealthAnswer } from '../server/schema/answer/cluster.ts'
import { answerRequest } from '../server/server.ts'
import { openServices, type ServerPorts, type Services } from '../server/service/services.ts'
import { shareDriver } from './client.ts'
import { ConsoleFiles } from './console-files.ts'
import { recordSeries } from './series-recorder.ts'

/** How long the first requests wait for the node's first answer. */
const START_MS: Millis = 5_000

export class MountedApi {
  readonly ports: ServerPorts
  readonly namespace: string
  /** Aborts when the program is about to end. */
  readonly ending: AbortSignal
  readonly #program: Mountable
  readonly #files = new ConsoleFiles(placeOfThread('telemetry-thread'))
  readonly #opened: Promise<void>
  #services: Services | undefined

  constructor(program: Mountable) {
    const { clock, scheduler, random, namespace = '' } = program.parts
    this.ports = { clock, scheduler, random }
    this.namespace = namespace
    this.ending = new JoinedSignal([program.retired, program.troupe.signal]).signal
    this.#program = program
    this.#opened = this.#open().catch((error: unknown) => {
      if (!this.ending.aborted) this.failed('the HTTP API cannot reach the node', error)
    })
  }

  async answer(request: HttpRequest, identity: Identity): Promise<HttpAnswer> {
    // A page that stays open after another user's login must not go on with the former user's name and data.
    const shown = request.header('troupe-user')
    if (shown !== undefined && shown !== encodeURIComponent(identity.name.toWellFormed()))
      throw new TroupeError('UNAUTHENTICATED', 'another user has logged in since this page was loaded: reload it')
    if (this.#services === undefined) await waitAtMost(this.ports, START_MS, this.#opened)
    const { clock } = this.ports
    const file = (): Promise<HttpAnswer | undefined> => this.#file(request, identity)
    const ports = { clock, identity, file, health: this.#health, services: this.#present, failed: this.failed }
    const refused = (error: TroupeError): void => this.#services && this.#program.parts.log?.limits.passed(error, HTTP)
    return answerRequest({ ...ports, refused }, request)
  }

  readonly failed = (what: string, error: unknown): void => {
    const { log } = this.#program.parts
    if (isTroupeError(error)) this.#warn(`${what}: ${log?.explain(error)}`, error.code)
    else this.#warn(`${what}: ${log?.describe(error, (thrown) => Object(thrown).stack ?? String(thrown))}`, 'INTERNAL')
  }

  readonly #health = (): HealthAnswer =>
    this.ending.aborted ? { state: 'stopping', reason: 'this process is about to end' } : { state: 'ready' }

  readonly #present = (): Services => {
    if (this.#program.troupe.signal.aborted) throw new TroupeError('CLOSED', 'this server is closing: ask another one')
    if (this.#services !== undefined) return this.#services
    throw new TroupeError('OVERLOADED', 'this node is still starting: ask again in a moment')
  }

  #warn(message: string, code: string): void {
    this.#program.parts.log?.add({ level: 'warn', module: 'http', code, message })
  }

  async #open(): Promise<void> {
    const { troupe, parts, settings, hasServer } = this.#program
    troupe.signal.throwIfAborted()
    const { memories = [], origin = {} } = parts.metrics ?? {}
    const program = () => parts.program?.name
    const client = shareDriver(this.ports, parts.driver, { ...settings, metrics: { memories, origin, program } })
    // A telemetry server of this process already answers the other servers for its node and its metrics.
    const isSecond = settings.hasEngine && hasServer
    const isClient = isSecond || origin.node === undefined
    const { stop, ...charts } = recordSeries(client.metrics, this.ports)
    if (isSecond) stop()
    const store = new TraceStore()
    const spans = parts.spans ?? (isClient ? undefined : parts.driver.spans)
    const stopCollecting = spans?.collect((finished) => void store.add(finished))
    troupe.signal.addEventListener('abort', () => {
      stop()
      stopCollecting?.()
      client.close().catch((error: unknown) => this.failed('the HTTP API has failed to close', error))
    })
    const note = (action: string): void => this.#warn(action, 'AUDIT')
    this.#services = await openServices(this.ports, {
      ...client,
      ...charts,
      isClient,
      store,
      note,
      health: this.#health,
    })
    const { audit } = this.#services
    onAbort(this.ending, () => void audit.close())
  }

  /** Writes the user into the page, which then asks for no token. */
  async #file(request: HttpRequest, { name, grants }: Identity): Promise<HttpAnswer | undefined> {
    const user = encodeURIComponent(JSON.stringify({ name, grants: grants.map(grantText) }))
    return this.#files.answer(request, `<meta name="troupe-user" content="${user}">`)
  }
}
