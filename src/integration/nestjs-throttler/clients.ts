/** Keeps the hits of each client in one key, which all replicas read and write back. */

import { required } from '../../base/assert.ts'
import { ignoreConflict, TroupeError } from '../../base/error.ts'
import type { Millis } from '../../base/time.ts'
import { rejecting } from '../../call/caller-stack.ts'
import { pause } from '../../call/pause.ts'
import type { CallOptions } from '../../contract/contract.ts'
import { realPorts } from '../../platform/system/ports.ts'
import { lifetime, type StoreMap } from '../store/store-map.ts'
import { type Answer, countHit, type Hits, type Rule } from './hits.ts'

/** A busy replica leaves a key to the others for this many times its own attempt, but at most this long. */
const YIELD = { times: 8, ms: 250 } as const

/** The key's time to live is the clock of its hits: the present is `endsAt` minus the time that is left. */
interface Stored extends Hits {
  endsAt: Millis
}

interface Request {
  readonly rule: Rule
  readonly deadline: Millis
  readonly resolve: (answer: Answer) => void
  readonly reject: (error: unknown) => void
}

export class Clients {
  readonly #store: StoreMap<string>
  readonly #timeout: Millis
  readonly #ports = realPorts()
  /** The requests of each key, oldest first. They share a write. */
  readonly #waiting = new Map<string, Request[]>()

  constructor(store: StoreMap<string>, timeout: Millis) {
    this.#store = store
    this.#timeout = timeout
  }

  count(key: string, rule: Rule): Promise<Answer> {
    const deadline = performance.now() + this.#timeout
    return new Promise((resolve, reject) => {
      const request = { rule, deadline, resolve, reject: rejecting(resolve, reject) }
      const waiting = this.#waiting.get(key)
      if (waiting === undefined) void this.#serve(key, [request])
      else waiting.push(request)
    })
  }

  async #serve(key: string, waiting: Request[]): Promise<void> {
    this.#waiting.set(key, waiting)
    let hasRival = false
    while (waiting.length > 0) {
      const begun = performance.now()
      const outcome = await this.#attempt(key, waiting)
      hasRival ||= outcome === 'conflict'
      // Without a pause, the replica that has won would be the first to write again, and the others would starve.
      const rest = Math.min((performance.now() - begun) * (hasRival ? YIELD.times : 1), YIELD.ms, this.#timeout / 4)
      if (outcome === 'written' && waiting.length > 0) await pause(this.#ports, rest)
    }
    this.#waiting.delete(key)
  }

  /** Settles the requests that wait, unless another replica writes first. */
  async #attempt(key: string, waiting: Request[]): Promise<'written' | 'conflict' | 'over'> {
    const { deadline } = required(waiting[0], 'a request')
    let size = waiting.length
    try {
      const { map } = this.#store
      const entry = await map.get(key, this.#until(deadline))
      const hits: Stored = entry ? JSON.parse(entry.value) : { groups: [], resetAt: 0, blockedUntil: 0, endsAt: 0 }
      const now = hits.endsAt - Math.ceil(entry?.ttl ?? 0)
      size = waiting.length
      const answers = waiting.map(({ rule }) => countHit(hits, rule, now))
      const expiry = extend(hits, now)
      const value = JSON.stringify(hits)
      const isChanged = value !== entry?.value
      const write = { ...this.#until(deadline), ...expiry, ifRevision: entry?.revision ?? 0n }
      if (isChanged && (await map.set(key, value, write).catch(ignoreConflict)) === undefined) return 'conflict'
      for (const [at, { resolve }] of waiting.splice(0, size).entries()) resolve(required(answers[at], 'an answer'))
      return isChanged ? 'written' : 'over'
    } catch (error) {
      for (const { reject } of waiting.splice(0, size)) reject(error)
      return 'over'
    }
  }

  #until(deadline: Millis): CallOptions {
    const timeout = deadline - performance.now()
    if (timeout > 0) return { timeout }
    const message = `throttlerStorage could not count a request within ${this.#timeout} ms: check the engine, or raise \`timeout\``
    throw new TroupeError('TIMEOUT', message)
  }
}

/** Lets a key outlive its hits. A new `ttl` stops their clock between the read and the write, so it lasts twice as long. */
function extend(hits: Stored, now: Millis): { readonly ttl: Millis } | { readonly keepTtl: true } {
  const needed = Math.max(hits.groups.at(-1)?.[0] ?? 0, hits.blockedUntil, hits.resetAt, now + 1)
  if (needed <= hits.endsAt) return { keepTtl: true }
  const ttl = lifetime(2 * (needed - now))
  hits.endsAt = now + ttl
  return { ttl }
}
