/**
 * Locks, semaphores and elections in etcd. A process that wants a lock adds a key below `waiters/`. When it is its turn,
 * one transaction replaces that key with one below `holders/`, whose name is the fencing token.
 */

import { isTroupeError, TroupeError } from '../../base/error.ts'
import { rangeOfKey } from '../../base/key/key-ranges.ts'
import type { DenialRetry } from '../../call/denial.ts'
import { endableStream } from '../../call/endable-iterator.ts'
import type { AcquireOptions, CallOptions, Elections, Hold, LockStatus, Locks } from '../../contract/contract.ts'
import { waitersOf } from '../../contract/convention/lock.ts'
import { otherPermits } from '../../contract/errors.ts'
import { denialRetry } from '../shared/warning.ts'
import {
  below,
  condition,
  keysOf,
  METHODS,
  type Range,
  rangeRequest,
  revisionOf,
  step,
  type Transaction,
  type TransactionAnswer,
  transactionAnswer,
  transactionRequest,
} from './api.ts'
import type { EtcdClient } from './client.ts'
import { follow } from './events.ts'
import type { EtcdLease, EtcdLeases } from './lease.ts'
import { type Candidate, encodeCandidate, type LockState, lockState, lockStatus, permitsOf } from './lock-state.ts'
import type { EtcdKeys, LockNames } from './names.ts'

/** An attempt to get a lock, from the lease of its waiter to its hold. */
interface Attempt {
  readonly name: string
  readonly names: LockNames
  readonly options: AcquireOptions
  readonly lease: EtcdLease
  /** The key of the waiter. */
  readonly at: string
  readonly signal: AbortSignal
  readonly denials: DenialRetry
}

/** The errors after which a process that waits for a lock can line up again. */
const LOST_PLACE = ['LEASE_LOST', 'OUTCOME_UNKNOWN'] as const

export class EtcdLocks implements Locks, Elections {
  readonly #client: EtcdClient
  readonly #names: EtcdKeys
  readonly #leases: EtcdLeases

  constructor(client: EtcdClient, names: EtcdKeys, leases: EtcdLeases) {
    this.#client = client
    this.#names = names
    this.#leases = leases
  }

  acquire(name: string, options: AcquireOptions): Promise<Hold> {
    const names = this.#names.lock(name)
    const late = `the lock '${name}' was still held when the timeout passed: try again, or allow more time`
    const denials = denialRetry(`the request for '${name}'`)
    const attempt = async (signal: AbortSignal): Promise<Hold> => {
      for (;;) {
        const lease = await this.#leases.grant(options.ttl, 0, signal)
        try {
          return await this.#lineUp({ name, names, options, lease, signal, denials, at: names.waiter(`${lease.id}`) })
        } catch (error) {
          void lease.end().catch(() => {})
          signal.throwIfAborted()
          if (!isTroupeError(error, ...LOST_PLACE)) throw error
        }
      }
    }
    return this.#client.calls.run(options, (signal) => denials.run(() => attempt(signal), signal), late)
  }

  verify(name: string, token: bigint, options: CallOptions): Promise<boolean> {
    const request = rangeRequest(this.#names.lock(name).holder(token), { what: 'keys' })
    return this.#client.calls.run(
      options,
      async (signal) => keysOf(await this.#client.send(METHODS.range, request, signal)).length > 0,
    )
  }

  locks(options: CallOptions): Promise<readonly LockStatus[]> {
    return this.#client.calls.run(options, async (signal) => {
      const found = keysOf(await this.#client.send(METHODS.range, rangeRequest(below(this.#names.locks)), signal))
      const byName = Map.groupBy(found, ({ key }) => this.#names.lockOf(key))
      const all = Array.from(byName, ([name, keys]) => {
        const state = lockState(this.#names.lock(name), keys)
        return { ...lockStatus(name, state), ...waitersOf(state.waiters) }
      })
      return all.filter(({ holders, waiting }) => holders.length > 0 || waiting > 0)
    })
  }

  observe(name: string, { signal }: { readonly signal?: AbortSignal }): AsyncIterable<LockStatus> {
    return endableStream(this.#client.calls, signal, (end) => this.#states(name, end))
  }

  async *#states(name: string, signal: AbortSignal): AsyncGenerator<LockStatus, void> {
    const names = this.#names.lock(name)
    const denials = denialRetry(`the observer of '${name}'`)
    for (;;) {
      const answer = await denials.poll(() => this.#client.send(METHODS.range, rangeRequest(names.all), signal), signal)
      yield lockStatus(name, lockState(names, keysOf(answer)))
      await this.#change([names.all], revisionOf(answer), { signal, denials })
    }
  }

  /** Waits for the lock, and takes it. */
  async #lineUp(attempt: Attempt): Promise<Hold> {
    const { names, options, lease, at, signal } = attempt
    const wait = step.put(at, encodeCandidate(options), lease.id)
    const read = step.range(names.all)
    let answer = await this.#commit({ conditions: [], steps: [wait, read], otherwise: [] }, signal)
    for (;;) {
      const state = lockState(names, answer.found[0] ?? [])
      const place = state.waiters.findIndex((waiter) => waiter.at === at)
      const own = state.waiters[place]
      if (own === undefined)
        throw new TroupeError(
          'LEASE_LOST',
          'etcd has dropped this request for a lock, because its lease has ended: try again',
        )
      const before = state.waiters.slice(0, place)
      checkKind(attempt, [...state.holders, ...before])
      if (before.length > 0 || permitsOf(state.holders) + own.permits > own.of) {
        if (!options.wait)
          throw new TroupeError('LOCKED', `the lock '${attempt.name}' is held: try again later, or wait for it`)
        const previous = before.at(-1)?.at
        await this.#change(
          [rangeOfKey(at), previous === undefined ? names.holders : rangeOfKey(previous)],
          answer.revision,
          attempt,
        )
        answer = await this.#commit({ conditions: [], steps: [read], otherwise: [] }, signal)
      } else if (own.changed < state.lastGrant) {
        // Try again: the fencing token would be lower than that of an earlier grant.
        answer = await this.#commit({ conditions: [], steps: [wait, read], otherwise: [] }, signal)
      } else {
        const taken = await this.#take(attempt, own, state)
        if ('token' in taken) return taken
        answer = taken
      }
    }
  }

  /** Takes the lock, unless its state has changed. */
  async #take(attempt: Attempt, own: Candidate, state: LockState): Promise<Hold | TransactionAnswer> {
    const { name, names, options, signal } = attempt
    const { ttl, lockDelay } = options
    const lease = lockDelay === 0 ? attempt.lease : await this.#leases.grant(ttl, lockDelay, signal)
    const token = own.changed
    const taken = this.#commit(
      {
        conditions: [condition.changedAt(own.at, token), condition.changedAt(names.last, state.lastGrant)],
        steps: [
          step.put(names.holder(token), encodeCandidate(options), lease.id),
          step.put(names.last, new Uint8Array(0)),
          step.delete(own.at),
        ],
        otherwise: [step.range(names.all)],
      },
      signal,
    )
    const answer = await taken.catch((error: unknown) => {
      // Perhaps etcd has granted the lock to this lease. End the lease, because nobody would ever release the lock.
      void lease.end().catch(() => {})
      throw error
    })
    const unneeded = answer.succeeded ? attempt.lease : lease
    if (lease !== attempt.lease) void unneeded.end().catch(() => {})
    if (!answer.succeeded) return answer
    const release = async ({ to, ...call }: CallOptions & { readonly to?: Uint8Array }): Promise<void> => {
      try {
        await this.#client.calls.run(call, (end) => this.#release(names, token, to, end))
      } finally {
        void lease.end().catch(() => {})
      }
    }
    return {
      name,
      token,
      get lost() {
        return lease.lost
      },
      release,
    }
  }

  async #release(names: LockNames, token: bigint, to: Uint8Array | undefined, signal: AbortSignal): Promise<void> {
    const free = step.delete(names.holder(token))
    if (to !== undefined) {
      const { waiters } = lockState(
        names,
        keysOf(await this.#client.send(METHODS.range, rangeRequest(names.all), signal)),
      )
      const next = waiters.find(({ value }) => Buffer.compare(value, to) === 0)
      if (next !== undefined) {
        const name = step.replace(next.at, encodeCandidate(next, true))
        const conditions = [condition.changedAt(next.at, next.changed)]
        if ((await this.#commit({ conditions, steps: [name, free], otherwise: [] }, signal)).succeeded) return
      }
    }
    const { from, until } = names.holders
    const own = names.holder(token)
    const others = [names.waiters, { from, until: own }, { from: `${own}\0`, until }]
    const steps = [free, step.delete(names.last)]
    await this.#commit({ conditions: others.map(condition.isEmpty), steps, otherwise: [free] }, signal)
  }

  /** Resolves after the next change of a lock's keys in one of the ranges. */
  async #change(
    ranges: readonly Range[],
    after: bigint,
    { signal, denials }: Pick<Attempt, 'signal' | 'denials'>,
  ): Promise<void> {
    const end = this.#client.calls.follow(signal)
    try {
      await Promise.race(
        ranges.map((range) => follow(this.#client, range, { after, signal: end.signal, denials }).next()),
      )
    } finally {
      end.abort(undefined)
      end.release()
    }
  }

  async #commit(transaction: Transaction, signal: AbortSignal): Promise<TransactionAnswer> {
    return transactionAnswer(await this.#client.send(METHODS.transaction, transactionRequest(transaction), signal))
  }
}

function checkKind({ name, options }: Attempt, others: readonly Candidate[]): void {
  const other = others.find(({ of }) => of !== options.of)
  if (other !== undefined) throw otherPermits(name, other.of)
}
