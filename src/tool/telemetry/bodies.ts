/** Reads the bodies of HTTP requests within one budget of memory (decision 143). */

import type { IncomingMessage } from 'node:http'
import { clearTimeout, setTimeout } from 'node:timers'
import { gunzipSync } from 'node:zlib'
import { badArgument, invalidArgument } from '../../base/argument.ts'
import { messageOf, TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { measureJson } from '../../base/value/json.ts'
import { memoryLimit } from '../../platform/engine/memory-guard.ts'

const COMPRESSION = /\b(gzip|deflate|br|zstd|compress|snappy|lz4)\b/i
/** The budget is this part of the process's memory, because a body is copied several times on its way. */
const SHARE = 1 / 32
const [LEAST_BYTES, MOST_BYTES] = [8 * 2 ** 20, 256 * 2 ** 20]
/** Larger bodies leave an eighth of the budget free, so that uploads never lock out small writes. */
const SMALL_BYTES = 65_536
/** What an array, an object or an item counts. Like a byte of the body, it takes about eight times as much. */
const PART_BYTES = 12
/** How long an upload may pause. A vanished client would keep its share, because some servers never end a request. */
const PAUSE_MS: Millis = 30_000

export interface BodyBudget {
  /** The bytes that bodies hold. All servers of a process count here, whichever thread they run in. */
  readonly used: Int32Array
  readonly bytes: number
}

export function bodyBudget(used: Int32Array, memoryMb: number | undefined): BodyBudget {
  const share = Math.floor(memoryLimit(memoryMb && memoryMb * 2 ** 20) * SHARE)
  return { used, bytes: Math.min(MOST_BYTES, Math.max(LEAST_BYTES, share)) }
}

/** The body of one request. It holds its part of the budget until `release`. */
export class Body {
  readonly #incoming: IncomingMessage
  readonly #budget: BodyBudget
  #held = 0

  constructor(incoming: IncomingMessage, budget: BodyBudget) {
    this.#incoming = incoming
    this.#budget = budget
  }

  /** Returns the body as the client has written it. Refuses it before it reads what has no room. */
  readonly read = async (limit: number, pauseMs: Millis = PAUSE_MS): Promise<Uint8Array> => {
    const { 'content-length': declared = 0, 'content-encoding': encoding } = this.#incoming.headers
    this.#hold(Number(declared), limit)
    const chunks: Uint8Array[] = []
    let length = 0
    const stall = (): unknown => this.#incoming.destroy(invalidArgument(`the body has paused for ${pauseMs} ms`))
    const pause = setTimeout(stall, pauseMs).unref()
    try {
      for await (const chunk of this.#incoming as AsyncIterable<Uint8Array>) {
        pause.refresh()
        length += chunk.length
        this.#hold(length, limit)
        chunks.push(chunk)
      }
    } finally {
      clearTimeout(pause)
    }
    const body = unpack(Buffer.concat(chunks), encoding, limit)
    const { parts, items } = measureJson(body.toString('latin1'))
    const most = Math.floor(this.#budget.bytes / PART_BYTES)
    if (parts + items > most) {
      const rule = `the body must have at most ${most} arrays, objects and items together, got ${parts + items}`
      throw new TroupeError('TOO_LARGE', `${rule}: divide it, or give this process more \`memory\``)
    }
    this.#hold(Math.min(limit, body.length + PART_BYTES * (parts + items)), limit)
    return body
  }

  release(): void {
    Atomics.sub(this.#budget.used, 0, this.#held)
    this.#held = 0
  }

  #hold(bytes: number, limit: number): void {
    if (bytes > limit) throw new TroupeError('TOO_LARGE', `the body must have at most ${limit} bytes`)
    if (bytes <= this.#held) return
    const { used, bytes: most } = this.#budget
    const others = Atomics.add(used, 0, bytes - this.#held) - this.#held
    this.#held = bytes
    if (others + bytes <= (bytes > SMALL_BYTES ? most * (7 / 8) : most)) return
    this.release()
    const rule = `the bodies of all requests may take ${most} bytes together, and others take ${others}`
    throw new TroupeError('OVERLOADED', `${rule}: try again, or give this process more \`memory\``)
  }
}

/** Unpacks at once, so that only one body at a time is larger than the budget knows. */
function unpack(body: Buffer, encoding: string | undefined, limit: number): Buffer {
  // Some clients put the character set into this header.
  if (body.length === 0 || !COMPRESSION.test(encoding ?? '')) return body
  if (!/^(x-)?gzip$/i.test(encoding ?? '')) throw badArgument('the header content-encoding', "'gzip'", encoding)
  try {
    return gunzipSync(body, { maxOutputLength: limit })
  } catch (error) {
    throw (error as NodeJS.ErrnoException).code === 'ERR_BUFFER_TOO_LARGE'
      ? new TroupeError('TOO_LARGE', `the body must have at most ${limit} bytes after unpacking`)
      : invalidArgument(`the body must be compressed with gzip, as its content-encoding says: ${messageOf(error)}`)
  }
}
