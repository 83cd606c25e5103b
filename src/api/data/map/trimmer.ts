/** Keeps the maps that are caches within their limits. Each program does so for the maps that it writes. */

import { isTroupeError } from '../../../base/error.ts'
import type { Millis, TimePorts } from '../../../base/time.ts'
import { pauseUnlessAborted } from '../../../call/pause.ts'
import type { MapLimit } from '../../../contract/contract.ts'
import type { CompleteDriver } from '../../../contract/middleware/complete.ts'
import { NO_OPTIONS } from '../call.ts'

/** The pause between two rounds, in which the writes of a busy map gather. */
const PAUSE_MS: Millis = 50
/** The pause after a round that has failed, such as during an election. */
const AGAIN_MS: Millis = 1000

export interface TrimmerPorts extends TimePorts {
  readonly driver: CompleteDriver
  readonly closed: AbortSignal
}

export class Trimmer {
  readonly #ports: TrimmerPorts
  /** The maps whose rounds run, each with its limit if it was written since its last round began. */
  readonly #busy = new Map<string, MapLimit | undefined>()
  readonly #running = new Set<Promise<void>>()

  constructor(ports: TrimmerPorts) {
    this.#ports = ports
  }

  /** Notes that a write to this map has ended, with success or not. */
  written({ name, limit }: { readonly name: string; readonly limit?: MapLimit }): void {
    if (limit === undefined) return
    const isBusy = this.#busy.has(name)
    this.#busy.set(name, limit)
    if (isBusy) return
    const rounds: Promise<void> = this.#keepTrimming(name).finally(() => this.#running.delete(rounds))
    this.#running.add(rounds)
  }

  /** Resolves when the rounds have ended that run now. Undefined if none runs. */
  get ended(): Promise<unknown> | undefined {
    return this.#running.size === 0 ? undefined : Promise.all(this.#running)
  }

  /** When the program closes, its last writes get their round without a pause. */
  async #keepTrimming(map: string): Promise<void> {
    const { closed } = this.#ports
    for (let limit = this.#busy.get(map); limit !== undefined; limit = this.#busy.get(map)) {
      this.#busy.set(map, undefined)
      const isDone = await this.#trim(map, limit)
      if (!isDone && !closed.aborted) this.#busy.set(map, limit)
      await pauseUnlessAborted(this.#ports, isDone ? PAUSE_MS : AGAIN_MS, closed)
    }
    this.#busy.delete(map)
  }

  /** Returns false if the round must be repeated. */
  async #trim(map: string, limit: MapLimit): Promise<boolean> {
    try {
      const { expiry } = this.#ports.driver
      let removed = 1
      while (removed > 0) removed = (await expiry.trim?.(map, limit, NO_OPTIONS)) ?? 0
      return true
    } catch (error) {
      return isTroupeError(error, 'UNSUPPORTED', 'CLOSED')
    }
  }
}
