/**
 * Makes the random calls of a program of the mixed workload, draws their arguments, and remembers results for later
 * calls.
 */

import type { Office } from '../../../src/api/data/lock/election.ts'
import type { Lease, Lock } from '../../../src/api/data/lock/lock.ts'
import type { Worker } from '../../../src/api/message/worker/handler.ts'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import { hashText } from '../../../src/base/binary/hash.ts'
import { isTroupeError } from '../../../src/base/error.ts'
import { SeededRandom } from '../../../src/base/random.ts'
import type { Millis } from '../../../src/base/time.ts'
import type { CallOptions, Fence } from '../../../src/contract/contract.ts'
import { CALL_MS, choosePosition, drawSeed, LIFE_MS } from './choice.ts'
import { show } from './show.ts'

type Method = (...given: never[]) => unknown

/** The names of all methods of a handle, such as a map or a queue. */
type MethodOf<Handle> = { [Name in keyof Handle]: Handle[Name] extends Method ? Name : never }[keyof Handle] & string

/**
 * The type of a table with one generator for each method of a handle, so that a new method does not compile without
 * one.
 */
export type CallsOf<Handle> = Readonly<Record<MethodOf<Handle>, (actor: Actor) => unknown>>

/**
 * The type of a table with one generator for each option of a call, except for `signal` and `timeout`, which every call
 * gets.
 */
export type OptionsOf<Options> = {
  readonly [Name in Exclude<keyof Options, 'signal' | 'timeout'>]-?: (actor: Actor) => Exclude<Options[Name], undefined>
}

/** Results that the programs of a run share, for use in later calls. */
export class Memories {
  /** The ids of messages, with the names of their queues. */
  readonly messages: { readonly queue: string; readonly id: string }[] = []
  readonly revisions: bigint[] = []
  readonly cursors: string[] = []
  readonly fences: Fence[] = []
}

/** The consumers that run now. If two share a queue, each driver may divide the messages differently. */
export class Consumers {
  /** Whether two consumers of a queue have taken messages at the same time. */
  haveCompeted = false
  readonly #mayCompete: boolean
  readonly #all: { readonly queue: string; readonly isOver: () => boolean }[] = []

  constructor(mayCompete: boolean) {
    this.#mayCompete = mayCompete
  }

  /** Notes that a consumer begins. Returns false if it must not begin, because the queue has a consumer already. */
  begin(queue: string, isOver: () => boolean): boolean {
    const competes = this.#all.some((other) => other.queue === queue && !other.isOver())
    if (competes && !this.#mayCompete) return false
    this.haveCompeted ||= competes
    this.#all.push({ queue, isOver })
    return true
  }
}

export interface ActorParts {
  readonly troupe: Troupe
  readonly memories: Memories
  readonly consumers: Consumers
  readonly habits: Habits
  readonly now: () => Millis
  readonly sleep: (duration: Millis) => Promise<void>
  /** The pause after each message of a burst of duplicates. Default: none. */
  readonly burstPauseMs?: Millis
  /** How much longer than usual background work runs. Default: 0. */
  readonly overtimeMs?: Millis
  /** Aborts when background work, such as a watch, must end. */
  readonly ending: AbortSignal
  /** Without a value, records the text of the latest call. With a value, records an event of background work. */
  readonly note: (text: string, value?: unknown) => void
  /** Reports a broken promise that this program can recognise alone. */
  readonly broken: (text: string) => void
}

const MOST_REMEMBERED = 50

export class Actor {
  readonly troupe: Troupe
  readonly memories: Memories
  readonly locks: Lock[]
  readonly offices: Office[]
  readonly leases: Lease[]
  readonly workers: Worker[]
  /** Running background work, such as watches and workers. */
  readonly background: Set<Promise<void>>
  /** The numbers that this call uses as content; see `Nonces`. */
  readonly nonces: number[] = []
  /** The definitions that the current call uses. */
  readonly chosen: string[] = []
  readonly #parts: ActorParts
  #random: SeededRandom

  /** A generator for the arguments of one call, so that leaving out a call does not change the others. */
  get random(): SeededRandom {
    return this.#random
  }

  get habits(): Habits {
    return this.#parts.habits
  }

  get consumers(): Consumers {
    return this.#parts.consumers
  }

  get burstPauseMs(): Millis {
    return this.#parts.burstPauseMs ?? 0
  }

  get sleep(): ActorParts['sleep'] {
    return this.#parts.sleep
  }

  /**
   * Creates an actor, which makes random calls.
   *
   * @param twin an actor whose locks, offices, leases and workers the new one shares
   */
  constructor(parts: ActorParts, random: SeededRandom, twin?: Actor) {
    this.#parts = parts
    this.locks = twin?.locks ?? []
    this.offices = twin?.offices ?? []
    this.leases = twin?.leases ?? []
    this.workers = twin?.workers ?? []
    this.background = twin?.background ?? new Set()
    this.troupe = parts.troupe
    this.memories = parts.memories
    this.#random = random
  }

  /** Returns the same actor with another generator, for one call or for a handler. */
  drawing(random: SeededRandom): Actor {
    return new Actor(this.#parts, random, this)
  }

  pick<Value>(...values: readonly [Value, ...Value[]]): Value {
    return values[choosePosition(this.random, values.length)] ?? values[0]
  }

  /** Draws mostly a usual value, and sometimes one at or beyond a limit. */
  mostly<Value>(usual: readonly [Value, ...Value[]], edges: readonly [Value, ...Value[]]): Value {
    return this.random.below(12) === 0 ? this.pick(...edges) : this.pick(...usual)
  }

  recent<Value>(values: readonly Value[]): Value | undefined {
    return values.at(-1 - this.random.below(Math.min(6, Math.max(1, values.length))))
  }

  remember<Value>(values: Value[], value: Value): void {
    values.push(value)
    if (values.length > MOST_REMEMBERED) values.shift()
  }

  /**
   * Draws a random part of the options of a call, each with a generator of its own, so that a new option changes no
   * other.
   */
  some<Options>(options: OptionsOf<Options>): Options {
    const drawn: [string, unknown][] = []
    const whole = this.#random
    const seed = drawSeed(whole)
    for (const [name, draw] of Object.entries<(actor: Actor) => unknown>(options)) {
      this.#random = new SeededRandom(hashText(name, seed))
      if (this.#random.next() < this.habits.chanceOf(name)) drawn.push([name, draw(this)])
    }
    this.#random = whole
    return Object.fromEntries(drawn) as Options
  }

  /** Returns the options of a call that waits for an answer. */
  get timeLimit(): CallOptions {
    return { timeout: CALL_MS }
  }

  /** Draws a random part of these options, and adds the `timeout` of a call that waits. */
  options<Options>(options: OptionsOf<Options>): Options & { readonly timeout: Millis } {
    return { ...this.some(options), timeout: CALL_MS }
  }

  /** Calls a method, and records the call. */
  call<Handle extends object, Name extends MethodOf<Handle>>(
    handle: Handle,
    method: Name,
    ...given: Handle[Name] extends (...given: infer Given) => unknown ? Given : never
  ): Handle[Name] extends (...given: never[]) => infer Result ? Result : never {
    const definitions = this.chosen.splice(0).join(', ')
    const text = `${nameOf(handle)}.${method}(${given.map((value) => show(value)).join(', ')})`
    this.note(definitions === '' ? text : `${text}, by definition ${definitions}`)
    const call = handle[method] as (...given: unknown[]) => ReturnType<typeof this.call<Handle, Name>>
    return call.apply(handle, given)
  }

  note(text: string, value?: unknown): void {
    this.#parts.note(text, value)
  }

  broken(text: string): void {
    this.#parts.broken(text)
  }

  /** Returns a signal that ends background work after a random time. */
  life(): AbortSignal {
    const over = new AbortController()
    const lifeMs = this.pick(...LIFE_MS) + (this.#parts.overtimeMs ?? 0)
    void this.#parts.sleep(lifeMs).then(() => over.abort(new Error('its time is over')))
    return AbortSignal.any([over.signal, this.#parts.ending])
  }

  /** Reads up to `most` values of a sequence. */
  async all<Value>(values: AsyncIterable<Value>, most = 1000): Promise<readonly Value[]> {
    const found: Value[] = []
    for await (const value of values) if (found.push(value) >= most) break
    return found
  }

  /** Records the values of a sequence in the background until the signal aborts. */
  follow<Value>(what: string, values: AsyncIterable<Value>, signal: AbortSignal): void {
    this.begin(what, signal, async () => {
      for await (const value of values) this.note(`${what} shows`, value)
    })
  }

  /** Runs background work, and records its error unless `signal` has aborted. */
  begin(what: string, signal: AbortSignal, run: () => Promise<unknown>): void {
    const running = run()
      .catch((error: unknown) => {
        if (signal.aborted) return
        this.note(`${what} ends`, error)
        if (isTroupeError(error, 'VALIDATION')) this.broken(`${what} ended at a value that does not fit its schema`)
      })
      .then(() => void this.background.delete(running))
    this.background.add(running)
  }
}

function nameOf(handle: object): string {
  return 'name' in handle && typeof handle.name === 'string' ? handle.name : 'it'
}

/**
 * Gives each program of the mixed workload habits, which make it different: the program gives some options often and
 * others never, and leaves out half of the kinds of calls. So it repeats the calls that it makes, and they meet more
 * often (swarm testing).
 */
export class Habits {
  readonly #seed: number

  constructor(seed: number) {
    this.#seed = seed
  }

  chanceOf(option: string): number {
    const drawn = this.#draw(option)
    return drawn < 0.3 ? 0 : drawn < 0.6 ? 0.25 : 0.8
  }

  /** Leaves out half of the values of a table, but never all of them. */
  filter<Value>(named: Readonly<Record<string, Value>>): Readonly<Record<string, Value>> {
    const kept = Object.entries(named).filter(([name]) => this.#draw(name) < 0.5)
    return kept.length === 0 ? named : Object.fromEntries(kept)
  }

  /** Returns the position of the definition that the program uses mostly: the first one in half of the programs. */
  favourite(name: string, count: number): number {
    const random = this.#randomOf(name)
    return random.next() < 0.5 ? 0 : choosePosition(random, count)
  }

  #draw(what: string): number {
    return this.#randomOf(what).next()
  }

  #randomOf(what: string): SeededRandom {
    return new SeededRandom(hashText(what, this.#seed))
  }
}
