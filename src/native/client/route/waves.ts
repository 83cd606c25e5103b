/**
 * Keeps the order of the writes to a key that any node may execute. A node executes the writes of one link in order. So
 * a write follows earlier ones over their link, or waits until they have ended.
 */

import type { Scheduler } from '../../../base/time.ts'
import { OPERATION } from '../../format/wire/request.ts'
import { unknownOutcome } from './failure.ts'
import type { Link } from './link.ts'
import { type Operation, takeAll, wait } from './operation.ts'

interface WavePorts {
  readonly scheduler: Scheduler
  /** Routes a write that has waited. */
  send(operation: Operation<unknown>): void
  reject(operation: Operation<unknown>, error: unknown): void
}

/** The writes to one key that are under way over one link, and the later ones that wait for them. */
interface Wave {
  readonly name: string
  readonly link: Link
  readonly first: Operation<unknown>
  /** How many writes are under way. */
  size: number
  /** Undefined while no write waits. */
  held: Set<Operation<unknown>> | undefined
  /** Whether further writes may follow. */
  isOpen: boolean
}

export class Waves {
  readonly #ports: WavePorts
  readonly #waves = new Map<string, Wave>()
  readonly #sent = new Map<Operation<unknown>, Wave>()
  /**
   * For each kind of request, the link that has answered the last write. Another node may not be ready yet: it could
   * refuse one write, and execute the next.
   */
  readonly #proven = new Map<number, Link>()

  constructor(ports: WavePorts) {
    this.#ports = ports
  }

  /** Returns whether a write must wait. If not, the caller must send it over this link. */
  holds(operation: Operation<unknown>, link: Link): boolean {
    const { map, key, request } = operation
    const kind = kindOf(operation)
    const name = `${kind}${map}\0${key}`
    const wave = this.#waves.get(name)
    if (wave === undefined) {
      const isOpen = this.#proven.get(kind) === link
      const next = { name, link, first: operation, size: 1, held: undefined, isOpen }
      this.#waves.set(name, next)
      this.#sent.set(operation, next)
      request?.lead()
      return false
    }
    wave.isOpen &&= wave.link === link && request?.follow(wave.first.request) !== false
    if (wave.isOpen) {
      wave.size++
      this.#sent.set(operation, wave)
      return false
    }
    this.#hold(operation, wave)
    if (wave.link.isSilent && !link.isSilent) this.abandon(wave.link)
    return true
  }

  /** Takes back a write that its node has not executed. It is sent again before the later ones. */
  takeBack(operation: Operation<unknown>): boolean {
    const wave = this.#sent.get(operation)
    if (wave === undefined) return false
    this.#hold(operation, wave)
    this.ended(operation)
    return true
  }

  /** Notes that a node has refused a write, which the router sends again after a pause. */
  refused(operation: Operation<unknown>): void {
    const wave = this.#sent.get(operation)
    if (wave === undefined) return
    wave.isOpen = false
    this.#proven.delete(kindOf(operation))
    this.ended(operation)
  }

  answered(operation: Operation<unknown>): void {
    const wave = this.#sent.get(operation)
    if (wave !== undefined) this.#proven.set(kindOf(operation), wave.link)
  }

  /** Ends the writes on a silent link for which others wait, so that those can go to another node. */
  abandon(link: Link): void {
    for (const [operation, wave] of this.#sent) {
      if (wave.link !== link || (wave.held?.size ?? 0) === 0) continue
      const why = 'its node has stopped answering, and a later write to the key goes to another one'
      this.#ports.reject(operation, unknownOutcome(operation, why, undefined))
    }
  }

  ended(operation: Operation<unknown>): void {
    const wave = this.#sent.get(operation)
    if (wave === undefined) return
    this.#sent.delete(operation)
    if (--wave.size > 0) return
    const { name, held } = wave
    if (held === undefined) this.#waves.delete(name)
    // Do not send at once: the signal, timeout or `close` that has ended this write may end the held ones next.
    else
      this.#ports.scheduler.defer(() => {
        this.#waves.delete(name)
        for (const next of takeAll(held)) this.#ports.send(next)
      })
  }

  #hold(operation: Operation<unknown>, wave: Wave): void {
    wave.isOpen = false
    wave.held ??= new Set()
    operation.delay = 'an earlier write to the same key is still under way'
    wait(operation, wave.held)
  }
}

/** Writes with and without a time to live change the same keys. */
function kindOf({ verb }: Operation<unknown>): number {
  return verb.operation === OPERATION.eventualTimed ? OPERATION.eventual : verb.operation
}
