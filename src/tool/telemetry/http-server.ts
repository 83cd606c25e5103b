/** Connects the HTTP API to Node's HTTP server. */

import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http'
import type { Socket } from 'node:net'
import { clearInterval, setInterval, setTimeout } from 'node:timers'
import { TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { bindServers } from '../../platform/network/listener.ts'
import { readHeader, readTarget } from '../server/http/address.ts'
import type { HttpAnswer, HttpRequest } from '../server/http/exchange.ts'
import { failureAnswer } from '../server/http/failure.ts'
import { Body, type BodyBudget } from './bodies.ts'

/**
 * How long an idle connection stays open: longer than usual proxies keep it, which would otherwise reuse a connection
 * that is just being closed.
 */
const KEEP_ALIVE_MS: Millis = 75_000
/** How long a client may take to send its headers, and the whole request. */
const HEADERS_MS: Millis = 10_000
const REQUEST_MS: Millis = 60_000
const MOST_CONNECTIONS = 1_000
/**
 * How many further connections are accepted for a single request. Without them, clients that wait for messages could
 * lock out the health checks, and a supervisor would restart a healthy node.
 */
const SPARE_CONNECTIONS = 200
/** The paths that are served on the spare connections. */
const WATCHING = new Set(['/live', '/ready', '/writable', '/metrics'])
/** How often a closing server looks for connections without a request. */
const IDLE_MS: Millis = 50
/** How long an answer may take to cross the network. */
const RESET_MS: Millis = 1_000

/** Ends what a request has left running. All requests share it, because an error with its stack costs as much as a read. */
const ANSWERED = new TroupeError('CLOSED', 'the request has its answer')

export type Answerer = (request: HttpRequest) => Promise<HttpAnswer>

/** The answers that may take long, such as streams. */
type Lasting = Set<AbortController>

export class HttpServer {
  readonly port: number
  readonly #servers: readonly Server[]
  readonly #lasting: Lasting

  private constructor(port: number, servers: readonly Server[], lasting: Lasting) {
    this.port = port
    this.#servers = servers
    this.#lasting = lasting
  }

  /** Opens the HTTP server. Rejects with `ADDRESS_IN_USE` or `ADDRESS_INVALID`. */
  static async open(address: string, answer: Answerer, budget: BodyBudget, connections?: number): Promise<HttpServer> {
    const most = connections ?? MOST_CONNECTIONS
    const lasting: Lasting = new Set()
    const admitted = new Set<Socket>()
    const { port, servers } = await bindServers(address, 'http', () => {
      const server = createServer(
        {
          noDelay: true,
          keepAliveTimeout: KEEP_ALIVE_MS,
          headersTimeout: HEADERS_MS,
          requestTimeout: REQUEST_MS,
        },
        (incoming, response) => {
          const answerer = admitted.has(incoming.socket) ? answer : onSpare(answer)
          const own = new AbortController()
          lasting.add(own)
          response.on('close', () => lasting.delete(own))
          // A failure ends only its request, because the server may share its thread with the application.
          respond(incoming, response, answerer, { target: incoming.url ?? '', lasting: own, budget }).catch(() =>
            response.destroy(),
          )
        },
      )
      server.maxConnections = most + SPARE_CONNECTIONS
      server.on('connection', (socket: Socket) => {
        if (admitted.size >= most) return
        admitted.add(socket)
        socket.once('close', () => admitted.delete(socket))
      })
      return server
    })
    return new HttpServer(port, servers, lasting)
  }

  /** Closes the server: ends streams and long polls at once, and resolves when all requests have their answers. */
  async close(): Promise<void> {
    this.endStreams()
    const closed = this.#servers.map((server) => new Promise((resolve) => server.close(resolve)))
    // Close idle connections again and again: a connection that is busy now would later stay open for its next request.
    const idle = setInterval(() => {
      for (const server of this.#servers) server.closeIdleConnections()
    }, IDLE_MS)
    await Promise.all(closed)
    clearInterval(idle)
  }

  /** Closes all connections, also those whose request has no answer yet. */
  endConnections(): void {
    for (const server of this.#servers) server.closeAllConnections()
  }

  /** Ends streams and long polls, so that their clients ask another node. */
  endStreams(): void {
    const reason = new TroupeError('CLOSED', 'this server is closing: ask another node')
    for (const request of this.#lasting) request.abort(reason)
  }
}

/** Answers a request on a spare connection, and closes the connection. */
function onSpare(answer: Answerer): Answerer {
  return async (request) => {
    const busy = 'this server has too many connections: try again, ask another node, or keep fewer connections open'
    const given = WATCHING.has(request.path)
      ? await answer(request)
      : failureAnswer(new TroupeError('OVERLOADED', busy))
    return { ...given, headers: { ...given.headers, connection: 'close' } }
  }
}

/** The parts of a request that its server chooses. */
interface Serving {
  /** The path and the query, below the root of the API. */
  readonly target: string
  /** Ends a stream or a long poll. It also aborts at the end of the request. */
  readonly lasting: AbortController
  readonly budget: BodyBudget
}

export async function respond(
  incoming: IncomingMessage,
  response: ServerResponse,
  answer: Answerer,
  { target, lasting, budget }: Serving,
): Promise<void> {
  // The client can hang up while the middleware of an application runs.
  if (response.destroyed) return
  const gone = new AbortController()
  response.on('close', () => {
    const reason = response.writableFinished
      ? ANSWERED
      : new TroupeError('CLOSED', 'the client has closed the connection')
    gone.abort(reason)
    lasting.abort(reason)
  })
  // Ignore errors of the response: a broken connection also closes it, and the code handles that.
  response.on('error', () => {})
  const sent = new Body(incoming, budget)
  const ask = async (): Promise<HttpAnswer> => {
    const { path, query } = readTarget(target)
    return answer({
      method: incoming.method ?? '',
      path,
      query,
      header: (name) => {
        const bytes = incoming.headers[name]?.toString()
        return bytes && readHeader(name, bytes)
      },
      arrivedAt: incoming.socket.localAddress ?? '',
      signal: gone.signal,
      lasting: lasting.signal,
      body: sent.read,
    })
  }
  const { status, headers, body, undo } = await ask().catch(failureAnswer)
  sent.release()
  // Close the connection after a body that was not read to its end: the rest would be taken for the next request.
  // Node skips a body that nobody has begun to read. So a client that is still sending gets its 503, and no reset.
  const isOver = lasting.signal.aborted || (!incoming.complete && (status !== 503 || incoming.readableDidRead))
  for (const [name, value] of Object.entries(headers)) response.setHeader(name, value)
  if (isOver && incoming.httpVersionMajor === 1) response.setHeader('connection', 'close')
  if (undo !== undefined) whenLost(response, incoming.socket, undo)
  response.statusCode = status
  // Without a call of `writeHead`, Node adds the length of the body.
  if (typeof body === 'string' || body instanceof Uint8Array) response.end(body)
  else await stream(body, response, lasting.signal)
}

/** Calls `undo` if the client is gone before it has the answer. Its system resets the connection in this case. */
function whenLost(response: ServerResponse, socket: Socket, undo: () => void): void {
  const reset = (hadError: boolean): void => {
    if (hadError) undo()
  }
  if (response.destroyed) undo()
  response.once('close', () => {
    if (!response.writableFinished) undo()
    else {
      // A busy worker has many answers within this time.
      socket.setMaxListeners(0).once('close', reset)
      setTimeout(() => socket.off('close', reset), RESET_MS).unref()
    }
  })
}

async function stream(pieces: AsyncIterable<string>, response: ServerResponse, signal: AbortSignal): Promise<void> {
  response.flushHeaders()
  try {
    for await (const piece of pieces) {
      if (signal.aborted) break
      if (!response.write(piece)) await drained(response)
    }
  } catch {
    // The client has hung up, or the server closes: `pieces` end with the reason of the request's signal.
  }
  response.end()
}

function drained(response: ServerResponse): Promise<void> {
  return new Promise((resolve) => {
    const done = (): void => {
      response.off('drain', done).off('close', done)
      resolve()
    }
    response.on('drain', done).on('close', done)
  })
}
