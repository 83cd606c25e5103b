/** A request to the HTTP server and its answer, without the socket between them. */

export interface HttpRequest {
  readonly method: string
  /** The decoded path of the request, such as `/api/queues`. */
  readonly path: string
  readonly query: URLSearchParams
  /** Returns the request's header with a name in small letters. */
  readonly header: (name: string) => string | undefined
  /** The address of this machine to which the request came, without its port. */
  readonly arrivedAt: string
  /** Aborts when the client that sent the request hangs up. */
  readonly signal: AbortSignal
  /** A signal for answers that may take long: it also aborts when the server is about to close. */
  readonly lasting: AbortSignal
  /** Reads the body of the request. Rejects with `TOO_LARGE` beyond `limit` bytes, and with `OVERLOADED` without room. */
  readonly body: (limit: number) => Promise<Uint8Array>
}

export interface HttpAnswer {
  readonly status: number
  readonly headers: Readonly<Record<string, string>>
  /** The body of the answer. A stream is sent piece by piece, and ended when the client hangs up. */
  readonly body: string | Uint8Array | AsyncIterable<string>
  /** Called if the answer does not reach the client. */
  readonly undo?: () => void
}
