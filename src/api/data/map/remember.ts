/** Computes the value of an absent key once in the cluster, while the other callers wait. */

import { Backoff, type Pauses } from '../../../base/backoff.ts'
import { hashText } from '../../../base/binary/hash.ts'
import { ignoreConflict } from '../../../base/error.ts'
import type { Random } from '../../../base/random.ts'
import type { Millis, TimePorts } from '../../../base/time.ts'
import { timeLeft } from '../../../call/deadlines.ts'
import { pause, repeat } from '../../../call/pause.ts'
import type { CallOptions, Revision } from '../../../contract/contract.ts'
import type { CompleteDriver } from '../../../contract/middleware/complete.ts'
import { type CallEnd, within } from '../waiting.ts'

/** The map with a key for each computation that is under way. */
const CLAIMS = 'troupe/remember'
/** The value of a claim: `true`, so that tools can show it. */
const CLAIMED = Uint8Array.of(1, 0xc3)
/** How long the claim of a program lasts that has died, or whose event loop is blocked. */
const CLAIM_MS: Millis = 5000
const POLLS: Pauses = { firstMs: 5, longestMs: 200 }
/** A claim has a hash in place of a longer key, which might not fit beside the name of its map. */
const LONGEST_KEY = 1000

export interface RememberPorts extends TimePorts {
  readonly driver: CompleteDriver
  readonly random: Random
}

interface Held<Value> {
  readonly value: Value
}

/** One call of `map.remember`. */
export interface Recall<Value, Input> {
  readonly map: string
  readonly key: string
  readonly end: CallEnd & { readonly deadline: Millis }
  read(options: CallOptions): Promise<Held<Value> | undefined>
  readonly compute: () => Input | PromiseLike<Input>
  /** Writes the key if it is absent. Otherwise it rejects with `CONFLICT`. */
  create(value: Input, options: CallOptions): Promise<Held<Value>>
}

/** The error of `compute`, which the callers in one program share. */
class Failure {
  readonly error: unknown

  constructor(error: unknown) {
    this.error = error
  }
}

export class Computations {
  readonly #ports: RememberPorts
  /** For each claim that a call of this program holds or waits for, the end of that call. */
  readonly #running = new Map<string, Promise<Failure | undefined>>()

  constructor(ports: RememberPorts) {
    this.#ports = ports
  }

  async remember<Value, Input>(call: Recall<Value, Input>): Promise<Value> {
    const { map, key } = call
    const claim = `${map} ${key.length > LONGEST_KEY ? hashText(key) : key}`
    const line = `${map}\0${key}`
    for (;;) {
      const found = await call.read(this.#left(call))
      if (found !== undefined) return found.value
      const running = this.#running.get(line)
      const outcome = await (running === undefined
        ? this.#lead(line, this.#obtain(claim, call))
        : this.#await(running, call))
      if (outcome instanceof Failure) throw outcome.error
      if (outcome !== undefined) return outcome.value
    }
  }

  /** Lets later callers of this program wait for this one. */
  async #lead<Outcome>(line: string, obtained: Promise<Outcome>): Promise<Outcome> {
    const ended = (outcome: unknown): Failure | undefined => {
      this.#running.delete(line)
      return outcome instanceof Failure ? outcome : undefined
    }
    const end = obtained.then(ended, ended)
    this.#running.set(line, end)
    await end
    return obtained
  }

  /** Computes the value, or waits until another program has. Resolves with undefined if the key may be there now. */
  async #obtain<Value, Input>(claim: string, call: Recall<Value, Input>): Promise<Held<Value> | Failure | undefined> {
    const release = await this.#claim(claim, call).catch(ignoreConflict)
    if (release === undefined) return this.#awaitRelease(claim, call)
    try {
      // Another program may have stored the value, and released its claim, since the first read.
      const found = await call.read(this.#left(call))
      if (found !== undefined) return found
      const computed = Promise.resolve().then(call.compute)
      const made = await this.#await(
        computed.catch((error: unknown) => new Failure(error)),
        call,
      )
      return made instanceof Failure ? made : await call.create(made, this.#left(call)).catch(ignoreConflict)
    } finally {
      release()
    }
  }

  /** Takes a claim and renews it. Resolves with the function that releases it. */
  async #claim(claim: string, call: Pick<Recall<unknown, unknown>, 'end'>): Promise<() => void> {
    const { maps, expiry } = this.#ports.driver
    const taken = await maps.set(CLAIMS, claim, CLAIMED, { ...this.#left(call), ifRevision: 0n, ttl: CLAIM_MS })
    let held: Promise<Revision> = Promise.resolve(taken.revision)
    const renew = async (ifRevision: Revision): Promise<Revision> =>
      (await expiry.touch(CLAIMS, claim, CLAIM_MS, { ifRevision }).catch(() => undefined))?.revision ?? ifRevision
    const stop = repeat(this.#ports, CLAIM_MS / 4, async () => {
      held = held.then(renew)
      await held
      return CLAIM_MS / 4
    })
    return () => {
      stop()
      // A claim that cannot be deleted expires.
      held.then((ifRevision) => maps.delete(CLAIMS, claim, { ifRevision })).catch(() => {})
    }
  }

  /** Waits until the claim of another program has ended, or the value is there. */
  async #awaitRelease<Value, Input>(claim: string, call: Recall<Value, Input>): Promise<Held<Value> | undefined> {
    const backoff = new Backoff(POLLS, this.#ports.random)
    for (;;) {
      await this.#await(pause(this.#ports, backoff.next()), call)
      const left = this.#left(call)
      const [found, other] = await Promise.all([call.read(left), this.#ports.driver.maps.get(CLAIMS, claim, left)])
      if (found !== undefined || other.value === undefined) return found
    }
  }

  #await<Result>(
    promised: Promise<Result>,
    { key, end }: Pick<Recall<unknown, unknown>, 'key' | 'end'>,
  ): Promise<Result> {
    return within(promised, `the computation of '${key}'`, end, this.#ports)
  }

  #left({ end: { signal, deadline } }: Pick<Recall<unknown, unknown>, 'end'>): CallOptions {
    const timeout = Math.max(1, timeLeft(deadline, this.#ports.clock.now()))
    return signal === undefined ? { timeout } : { timeout, signal }
  }
}
