/** Answers HTTP requests: checks who asks, finds the route, and turns errors into answers. */

import { invalidArgument } from '../../base/argument.ts'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import { lazy } from '../../base/lazy.ts'
import type { Clock, Millis, Timer } from '../../base/time.ts'
import { JoinedSignal } from '../../call/aborts.ts'
import { isRefusal } from '../../telemetry/log/limits.ts'
import { checkGranted, MissingGrants } from './access/grant.ts'
import { checkHost, checkOrigin } from './access/guard.ts'
import { type Identity, readToken, type Signer } from './access/token.ts'
import { audited } from './audited.ts'
import { readSearch } from './http/address.ts'
import type { HttpAnswer, HttpRequest } from './http/exchange.ts'
import { failureAnswer, failureOf, jsonAnswer } from './http/failure.ts'
import { answerBinary, isBinary } from './http/otlp.ts'
import { streamAnswer } from './http/stream.ts'
import { type HealthPorts, healthAnswer } from './route/health.ts'
import type { Asked, Route } from './route/route.ts'
import { ROUTES } from './route/routes.ts'
import type { HealthAnswer } from './schema/answer/cluster.ts'
import { placeIn } from './service/holdings.ts'
import type { Services } from './service/services.ts'

export interface ApiPorts extends Pick<HealthPorts, 'objection'> {
  readonly clock: Clock
  readonly signer: Signer
  /** The names by which browsers call this server, besides its addresses. */
  readonly hosts: readonly string[]
  health(): HealthAnswer
  /** Returns the parts of the server that routes use. Throws `OVERLOADED` while the node starts. */
  services(): Services
  /** A file of the console; undefined if there is none with this path. */
  file(request: HttpRequest): Promise<HttpAnswer | undefined>
  /** Reports an error of the server that no client can correct. */
  failed(what: string, error: unknown): void
  /** Reports that a limit has refused a request. */
  refused?(error: TroupeError): void
}

/** The ports for one request to a mounted API. The application has identified its user, so no token counts. */
interface MountedPorts extends Omit<ApiPorts, 'signer' | 'hosts'> {
  readonly identity: Identity
}

type Ports = ApiPorts | MountedPorts

/**
 * How long a route may take to answer a page that stays open. The page shows a slow answer as an error, and asks again.
 */
const LIVE_TIMEOUT_MS: Millis = 5_000

/** How often the token of a stream is checked again: a change of the cluster's secret revokes it. */
const TOKEN_CHECK_MS: Millis = 5_000

export async function answerRequest(ports: Ports, request: HttpRequest): Promise<HttpAnswer> {
  try {
    return await answer(ports, request)
  } catch (error) {
    return failureAnswer(reported(ports, request, error))
  }
}

async function answer(ports: Ports, request: HttpRequest): Promise<HttpAnswer> {
  const method = request.method === 'HEAD' ? 'GET' : request.method
  const place = `${method} ${request.path}`
  const route = ROUTES.get(place)
  const health = method === 'GET' && route === undefined ? await healthAnswer(request, ports) : undefined
  if (health !== undefined) return health
  if (place === 'GET /metrics') return metricsAnswer(ports, request)
  if (place === 'POST /v1/traces' && isBinary(request))
    return answerBinary(request, (json) => answerRequest(ports, json))
  if (route !== undefined) return run(ports, request, { place, route })
  const allowed = methodsOf(request.path)
  if (allowed.length > 0) {
    const error = invalidArgument(`${request.path} has no method ${method}; it has ${allowed.join(', ')}`)
    return { ...failureAnswer(error), status: 405 }
  }
  if (request.path === '/openapi.json') identify(ports, request)
  else if ('hosts' in ports) checkHost(request, ports.hosts)
  const file = method === 'GET' ? await ports.file(request) : undefined
  if (file !== undefined) return file
  throw new TroupeError(
    'NOT_FOUND',
    `this server has no page or route ${place.slice(0, 200)}: /openapi.json lists all routes`,
  )
}

interface Found {
  /** The method and the path of the request, by which its route is found. */
  readonly place: string
  readonly route: Route
}

/** Answers with the metrics as text for Prometheus, in the format that the request asks for. */
async function metricsAnswer(ports: Ports, request: HttpRequest): Promise<HttpAnswer> {
  checkGrant({ access: { right: 'read', kind: 'cluster' } }, { request, grants: identify(ports, request).grants })
  const { contentType, body } = await ports.services().troupe.metrics({ accept: request.header('accept') })
  return { status: 200, headers: { 'content-type': contentType, 'cache-control': 'no-store' }, body }
}

function identify(ports: Ports, request: HttpRequest): Identity {
  if ('identity' in ports) return ports.identity
  checkOrigin(request, ports.hosts)
  const [, token] = /^Bearer +(\S+)$/i.exec(request.header('authorization') ?? '') ?? []
  return readToken(token, ports.signer, ports.clock.wallTime())
}

async function run(ports: Ports, request: HttpRequest, { place, route }: Found): Promise<HttpAnswer> {
  const identity = identify(ports, request)
  const services = ports.services().within(identity.namespace)
  const lasting = lazy(() => endingWithToken(ports, request, identity))
  const asked: Asked = {
    request,
    lasting,
    grants: identity.grants,
    read: (get) => readForPage(ports, { ...request, lasting: lasting() }, identity, get),
  }
  const act = async (): Promise<unknown> => {
    checkGrant(route, asked)
    const { right, kind } = route.access
    if (right === 'admin' && kind === 'queue')
      await services.receivers.giveBack(placeIn(identity.namespace, kind, request.query.get(kind) ?? ''))
    return await route.run(services, asked)
  }
  const value = await (route.isAction === true ? audited(services, { place, route, identity, asked }, act) : act())
  if (isStream(value)) return streamAnswer(value, services.ports)
  return asked.undo === undefined ? jsonAnswer(value) : { ...jsonAnswer(value), undo: asked.undo }
}

/** Returns a signal that ends streams and long polls when their token expires or is revoked. */
function endingWithToken(ports: Ports, request: HttpRequest, { until }: Identity): AbortSignal {
  if (request.lasting.aborted || 'identity' in ports) return request.lasting
  const { clock, scheduler } = ports.services().ports
  const ending = new JoinedSignal([request.lasting])
  const checkLater = (): Timer => {
    const left = until === undefined ? TOKEN_CHECK_MS : until - clock.wallTime()
    return scheduler.at(clock.now() + Math.min(TOKEN_CHECK_MS, Math.max(1, left)), () => {
      try {
        identify(ports, request)
        timer = checkLater()
      } catch (error) {
        ending.abort(error)
      }
    })
  }
  let timer = checkLater()
  // This listener always runs, because `lasting` aborts at the end of each request.
  const release = (): void => {
    timer.cancel()
    ending.release()
  }
  ending.signal.addEventListener('abort', release, { once: true })
  return ending.signal
}

/** Reads a route for a page that stays open. */
async function readForPage(
  ports: Ports,
  { signal, lasting, header }: HttpRequest,
  { grants, namespace }: Identity,
  get: string,
): Promise<unknown> {
  const read = (): Promise<never> =>
    Promise.reject(invalidArgument('the route GET /api/live cannot include a stream: read the stream by its own route'))
  // A stream begins before it is refused, and would stay as long as the page.
  const reading = new JoinedSignal([lasting])
  try {
    const route = ROUTES.get(`GET /api/${get.split('?', 1)[0]}`)
    if (route === undefined)
      throw new TroupeError(
        'NOT_FOUND',
        `there is no route GET /api/${get.slice(0, 200)}: /openapi.json lists all routes`,
      )
    const query = readSearch(get.split(/\?(.*)/s)[1] ?? '')
    const request = { signal, header, query, body: noBody }
    const asked = { request, lasting: () => reading.signal, grants, read, timeout: LIVE_TIMEOUT_MS }
    checkGrant(route, asked)
    const value = await route.run(ports.services().within(namespace), asked)
    if (isStream(value))
      throw invalidArgument(
        `the route GET /api/live cannot include ${get.slice(0, 200)}, which is a stream: read it by its own route`,
      )
    return value
  } catch (error) {
    return failureOf(reported(ports, { signal }, error))
  } finally {
    reading.abort(undefined)
    reading.release()
  }
}

async function noBody(): Promise<Uint8Array> {
  return new Uint8Array()
}

function checkGrant({ access }: Pick<Route, 'access'>, { request, grants }: Pick<Asked, 'request' | 'grants'>): void {
  const { right, kind, name, alsoReads, isInBody } = access
  if (isInBody === true) return
  const dataset = name === undefined ? undefined : (request.query.get(name) ?? undefined)
  const need = { right, kind, name: dataset }
  checkGranted(grants, alsoReads === true ? [need, { ...need, right: 'read' }] : [need])
}

function reported(ports: Ports, { signal }: Pick<HttpRequest, 'signal'>, error: unknown): unknown {
  if (!isTroupeError(error) && !signal.aborted) ports.failed('the HTTP API has failed to answer', error)
  if (isRefusal(error)) ports.refused?.(error)
  return error instanceof MissingGrants && 'identity' in ports ? error.ofUser(ports.identity.name) : error
}

function isStream(value: unknown): value is AsyncIterable<unknown> {
  return typeof value === 'object' && value !== null && Symbol.asyncIterator in value
}

function methodsOf(path: string): readonly string[] {
  return [...ROUTES.keys()].filter((place) => place.endsWith(` ${path}`)).map((place) => place.split(' ', 1)[0] ?? '')
}
