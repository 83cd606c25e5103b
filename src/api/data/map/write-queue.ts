/**
 * Passes the writes of a key to the driver in the order of their calls. A write waits here only for an asynchronous
 * schema, for an earlier write that does so, or for a `clear` of its map.
 */

import { TroupeError } from '../../../base/error.ts'
import type { TimePorts } from '../../../base/time.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { afterwards } from '../waiting.ts'

/** The key that stands for all keys of a map. */
export const ALL_KEYS = ''
const WAITING_LIMIT = 65_536

export interface QueuedWrite<Value, Options> {
  readonly map: string
  readonly key: string
  /** A promise while the schema checks the value. */
  readonly value: Value | Promise<Value>
  readonly options: Options
}

export class WriteQueues {
  /** For each key with waiting writes, a promise that resolves once the last of them has left. */
  readonly #last = new Map<string, Promise<unknown>>()
  #waiting = 0

  /** Whether a write of this key can go to the driver at once. */
  isFree(map: string, key: string): boolean {
    return this.#last.size === 0 || this.#before(map, key).length === 0
  }

  /** Calls `send` after the earlier writes. Later writes wait until then; after a write of all keys, until its end. */
  async enter<Value, Options extends CallOptions, Result>(
    { map, key, value, options }: QueuedWrite<Value, Options>,
    parts: TimePorts,
    send: (value: Value, options: Options) => Promise<Result>,
  ): Promise<Result> {
    const before = this.#before(map, key)
    const promised = Promise.all([value, ...before])
    promised.catch(() => {})
    const leave = this.#join(lineOf(map, key), before)
    const sendNow = ([checked]: readonly [Value, ...unknown[]], left: Options): Promise<Result> => {
      if (key !== ALL_KEYS) leave()
      return send(checked, left)
    }
    try {
      if (before.length === 0 && !(value instanceof Promise)) return await sendNow([value], options)
      const what = before.length === 0 ? `the schema of '${map}'` : `an earlier write to '${map}'`
      return await afterwards({ promised, what }, options, parts, sendNow)
    } finally {
      leave()
    }
  }

  /** Adds a write to the end of a line. Returns the function by which it leaves. */
  #join(line: string, before: readonly Promise<unknown>[]): () => void {
    if (this.#waiting >= WAITING_LIMIT) {
      const message = `${WAITING_LIMIT} writes wait for a schema or for a \`clear\` already: wait until some have finished`
      throw new TroupeError('OVERLOADED', message)
    }
    let leave = (): void => {}
    const left = new Promise<void>((resolve) => {
      leave = resolve
    })
    const last = Promise.all([...before, left]).then(() => {
      this.#waiting--
      if (this.#last.get(line) === last) this.#last.delete(line)
    })
    this.#waiting++
    this.#last.set(line, last)
    return leave
  }

  #before(map: string, key: string): readonly Promise<unknown>[] {
    const all = lineOf(map, ALL_KEYS)
    const lines =
      key === ALL_KEYS ? [...this.#last.keys()].filter((line) => line.startsWith(all)) : [all, lineOf(map, key)]
    return lines.flatMap((line) => this.#last.get(line) ?? [])
  }
}

function lineOf(map: string, key: string): string {
  return `${map}\0${key}`
}
