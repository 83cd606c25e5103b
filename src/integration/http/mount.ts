/** Serves the console and the HTTP API on a server of the application, under the application's login. */

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Server } from 'node:net'
import type { Troupe } from '../../api/runtime/troupe.ts'
import { badArgument } from '../../base/argument.ts'
import { TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { onAbort } from '../../call/aborts.ts'
import { repeat } from '../../call/pause.ts'
import { detach } from '../../platform/system/async-context.ts'
import { processWide } from '../../platform/system/process-wide.ts'
import { mountables } from '../../platform/telemetry/mountable.ts'
import { bodyBytes } from '../../platform/telemetry/telemetry.ts'
import { checkSite } from '../../tool/server/access/guard.ts'
import type { Identity } from '../../tool/server/access/token.ts'
import { type HttpUser, readUser } from '../../tool/server/access/user.ts'
import type { HttpAnswer, HttpRequest } from '../../tool/server/http/exchange.ts'
import { failureAnswer } from '../../tool/server/http/failure.ts'
import { type BodyBudget, bodyBudget } from '../../tool/telemetry/bodies.ts'
import { respond } from '../../tool/telemetry/http-server.ts'
import { MountedApi } from '../../tool/telemetry/mounted-api.ts'
import { parsedBody } from './parsed-body.ts'

/** Says who may use a mounted console and HTTP API. */
export interface AccessOptions<Request> {
  /**
   * Returns the user of a request, or nothing to refuse it with status 401. It is called for each request, and every
   * 5 s for an open stream.
   */
  readonly authorize: (request: Request) => Authorized | Promise<Authorized>
  /**
   * Further origins whose pages may send requests, such as `'http://shop.internal'`. Name the application's own origin
   * here if a proxy without HTTPS changes the header `Host`. Default: none.
   */
  readonly origins?: readonly string[]
}

/** The result of `authorize`: a user, or a refusal. */
export type Authorized = HttpUser | undefined | null | false

/** How often the user of a stream is checked again. */
const CHECK_MS: Millis = 5_000
/** How long a stream with a cookie lasts. Session middleware reads the session only when a request begins. */
const COOKIE_STREAM_MS: Millis = 60_000
/** Keeps pages of other sites from embedding an answer. */
const PRIVATE = { 'cross-origin-resource-policy': 'same-origin', 'x-content-type-options': 'nosniff' }

export class Mount<Request> {
  readonly #api: MountedApi
  readonly #authorize: AccessOptions<Request>['authorize']
  readonly #origins: readonly string[]
  readonly #budget: BodyBudget

  constructor(troupe: Pick<Troupe, 'signal'>, { authorize, origins = [] }: AccessOptions<Request>) {
    const program = mountables().get(troupe)
    if (program === undefined) throw badArgument('troupe', 'the result of `await open()`', troupe)
    if (typeof authorize !== 'function') {
      const remedy = "return a user such as { name: 'ann', grants: ['read'] } from it, or undefined to refuse"
      throw badArgument('authorize', 'a function that decides who may do what', authorize, { remedy })
    }
    if (!Array.isArray(origins)) throw badArgument('origins', 'an array', origins)
    for (const origin of origins) {
      if (!URL.canParse(origin) || new URL(origin).origin !== origin)
        throw badArgument('each of `origins`', "an origin without a path, such as 'https://shop.example'", origin)
    }
    // All handlers of a Troupe share one API, because the other servers know only one for each node.
    const apis = processWide('mounted', () => new WeakMap<object, MountedApi>())
    this.#api = apis.get(troupe) ?? detach(() => new MountedApi(program))
    apis.set(troupe, this.#api)
    this.#authorize = authorize
    this.#origins = origins
    this.#budget = bodyBudget(bodyBytes(), program.settings.memory)
  }

  /**
   * @param given the request as the framework has it
   * @param rest the URL behind the path of the handler
   */
  serve(given: Request, incoming: IncomingMessage, response: ServerResponse, rest: string): void {
    const lasting = new AbortController()
    const { server } = incoming.socket as { server?: Server }
    const wasListening = server?.listening
    const target = rest.startsWith('/') ? rest : `/${rest}`
    const answer = async (request: HttpRequest): Promise<HttpAnswer> => {
      // The application's own checks of a path would miss another spelling of it.
      if (request.path !== target.split('?', 1)[0])
        throw badArgument('the path', "written without '%', '\\' and parts such as '..'", target.split('?', 1)[0])
      // A link on another site may open the page. A script, which sends its origin, could read the user from it.
      const isLink = request.path === '/' && request.method === 'GET' && incoming.headers.origin === undefined
      if (!isLink) checkSite(request, this.#origins)
      const identity = await this.#identify(given)
      const hasCookie = incoming.headers.cookie !== undefined
      this.#watch(lasting, hasCookie, async () => {
        // A closing server would wait for this stream.
        return (
          server?.listening === wasListening && JSON.stringify(await this.#identify(given)) === JSON.stringify(identity)
        )
      })
      const body = incoming.readableDidRead ? (limit: number) => parsedBody(incoming, limit) : request.body
      const isPerson = hasCookie || incoming.headers.origin !== undefined
      return this.#api.answer({ ...request, body }, { ...identity, isPerson })
    }
    const answerPrivately = async (request: HttpRequest): Promise<HttpAnswer> => {
      const { headers, ...others } = await answer(request).catch(failureAnswer)
      // The application decides how users log in.
      const { 'www-authenticate': _, ...kept } = headers
      return { ...others, headers: { ...kept, ...PRIVATE } }
    }
    const serving = { target, lasting, budget: this.#budget }
    respond(incoming, response, answerPrivately, serving).catch(() => response.destroy())
  }

  async #identify(request: Request): Promise<Identity> {
    try {
      const user = await this.#authorize(request)
      if (user) return readUser(user, this.#api.namespace)
    } catch (error) {
      // The errors of Express, Fastify and NestJS name their status in one of these members.
      const { status, statusCode = status } = Object(error) as { status?: unknown; statusCode?: unknown }
      if (statusCode === 403) throw new TroupeError('FORBIDDEN', 'the application does not let this user in')
      if (statusCode !== 401) {
        this.#api.failed('`authorize` has failed, so the request was refused', error)
        throw new TroupeError('INTERNAL', 'the application could not check the user: its log names the cause')
      }
    }
    throw new TroupeError('UNAUTHENTICATED', 'this request has no user who may use Troupe: log in to the application')
  }

  /** Ends a stream or a long poll when the program ends, or when its user must be checked by a new request. */
  #watch(lasting: AbortController, hasCookie: boolean, isAllowed: () => Promise<boolean>): void {
    const { ports, ending } = this.#api
    const end = (): void => lasting.abort(new TroupeError('CLOSED', 'the server has ended this request: send it again'))
    if (ending.aborted) end()
    if (lasting.signal.aborted) return
    const until = ports.clock.now() + (hasCookie ? COOKIE_STREAM_MS : Number.POSITIVE_INFINITY)
    const stop = repeat(ports, CHECK_MS, async () => {
      if (ports.clock.now() >= until || !(await isAllowed().catch(() => false))) end()
      return CHECK_MS
    })
    const release = onAbort(ending, end)
    onAbort(lasting.signal, () => {
      stop()
      release()
    })
  }
}
