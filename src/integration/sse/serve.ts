/** Connects a stream of events to the response of Node, Express or Fastify, or makes a web `Response` of it. */

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Http2ServerResponse } from 'node:http2'
import { Server } from 'node:net'
import { PassThrough } from 'node:stream'
import { badArgument } from '../../base/argument.ts'
import { EVENT_STREAM_HEADERS } from '../../base/event-stream.ts'
import type { Millis } from '../../base/time.ts'
import { processWide } from '../../platform/system/process-wide.ts'
import { checkStream, type EventOptions, type Followable } from './options.ts'
import { EventStream } from './stream.ts'

/** The response of `node:http`, `node:http2` or Express, or the reply of Fastify. */
export type EventReply =
  | ServerResponse
  | Http2ServerResponse
  | {
      readonly raw: ServerResponse | Http2ServerResponse
      hijack(): unknown
      getHeaders(): Readonly<Record<string, number | string | string[] | undefined>>
    }

const LOOK_MS: Millis = 250

/**
 * Answers a request with server-sent events: the records of a topic, the changes of a map, the states of an entity, or
 * the stream and the end of a run. A client that connects again to the same address continues after the last id that it
 * got, also in another process. Otherwise it first gets the event `reset`, or an entity's present state.
 *
 * Resolves when the client has left, the server closes, the Troupe retires or drains, or the run has ended. Rejects only before the response has begun.
 *
 * @throws TroupeError `INVALID_ARGUMENT`, `NOT_FOUND` for an unknown run, or `UNSUPPORTED` if the driver has no topics or watches
 * @example
 * await serveEvents(troupe.map(defineMap('orders')), response, { prefix: 'ann/' })
 */
export async function serveEvents<Source extends Followable>(
  source: Source,
  response: EventReply,
  options?: EventOptions<Source>,
): Promise<void>
export async function serveEvents(source: Followable, response: EventReply, options: EventOptions = {}): Promise<void> {
  checkStream(source, options)
  const reply = typeof response === 'object' && response !== null && 'hijack' in response ? response : undefined
  const body = (reply?.raw ?? response) as ServerResponse | undefined
  if (typeof body?.writeHead !== 'function' || body.headersSent) {
    throw badArgument('response', 'a response of Node, Express or Fastify that has not begun', response)
  }
  const { req: request } = body
  const begin = (status: number): void => {
    reply?.hijack()
    // The timeout of a framework may have answered meanwhile.
    if (body.headersSent) return
    for (const [name, value] of Object.entries(reply?.getHeaders() ?? {})) {
      if (value !== undefined) body.setHeader(name, value)
    }
    // A client that kept the connection would come back to a server that is closing.
    body.writeHead(status, { ...EVENT_STREAM_HEADERS, ...(request.httpVersionMajor === 1 && { connection: 'close' }) })
  }
  const isOver = request.method === 'HEAD' || body.destroyed || request.socket.destroyed
  const signal = isOver ? AbortSignal.abort() : closingOf(request)
  const lastId = String(request.headers['last-event-id'] ?? '')
  // The routers of Express cut their own path out of `url`.
  const address = String(Reflect.get(request, 'originalUrl') ?? request.url)
  await new EventStream(source, { body, lastId, address, signal, begin }, options).run()
}

/**
 * Like {@link serveEvents}, for frameworks that answer a web `Request` with a `Response`, such as Next.js and Hono.
 * Resolves when the stream has begun.
 *
 * @example
 * const GET = (request: Request) => eventsResponse(troupe.topic(defineTopic('news')), request)
 */
export async function eventsResponse<Source extends Followable>(
  source: Source,
  request: Request,
  options?: EventOptions<Source>,
): Promise<Response>
export async function eventsResponse(
  source: Followable,
  request: Request,
  options: EventOptions = {},
): Promise<Response> {
  checkStream(source, options)
  if (typeof request?.headers?.get !== 'function') {
    throw badArgument('request', 'a web Request', request, { remedy: "use `serveEvents` with Node's response" })
  }
  const body = new PassThrough()
  const lastId = request.headers.get('last-event-id') ?? ''
  const signal = request.method === 'HEAD' ? AbortSignal.abort() : request.signal
  const address = request.url.replace(/^\w+:\/\/[^/]*/, '')
  const status = await new Promise<number>((begin, reject) => {
    new EventStream(source, { body, lastId, address, signal, begin }, options).run().catch(reject)
  })
  if (status === 204) return new Response(null, { status })
  const chunks = body[Symbol.asyncIterator]()
  const stream = new ReadableStream<Uint8Array>({
    pull: async (controller) => {
      // The client sees a destroyed body as the end, and connects again.
      const next = await chunks.next().catch(() => undefined)
      if (next?.done === false) controller.enqueue(next.value)
      else controller.close()
    },
    cancel: () => void body.destroy(),
  })
  // As in `serveEvents`, the connection must end with the stream. Only requests of HTTP/1 have the header `host`.
  const closing = request.headers.has('host') && { connection: 'close' }
  return new Response(stream, { headers: { ...EVENT_STREAM_HEADERS, ...closing } })
}

/**
 * Returns a signal that aborts when the server of a request stops listening. Its `close` waits for all responses, and
 * emits no event before they have ended.
 */
function closingOf({ socket }: IncomingMessage): AbortSignal | undefined {
  const server: unknown = Reflect.get(socket, 'server')
  if (!(server instanceof Server)) return undefined
  const closings = processWide('closing servers', () => new WeakMap<Server, AbortSignal>())
  const known = closings.get(server)
  if (!server.listening || known?.aborted === false) return known
  const closing = new AbortController()
  const timer = setInterval(() => {
    if (server.listening) return
    clearInterval(timer)
    closing.abort()
  }, LOOK_MS).unref()
  closings.set(server, closing.signal)
  return closing.signal
}
