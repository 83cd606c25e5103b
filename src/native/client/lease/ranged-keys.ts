/** The keys of a lease that lie in range shards: see `BINDING_COMMAND`. */

import { NO_BYTES } from '../../../base/binary/bytes.ts'
import { isTroupeError, TroupeError } from '../../../base/error.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { BINDING_COMMAND, type Binding, leasedPart, writeBinding } from '../../format/command/binding.ts'
import { decodeCommandReply } from '../../format/command/command.ts'
import { type Guard, guarded, keepingPlace } from '../commit/guarded.ts'
import { stored } from '../commit/keys.ts'
import { Deadline } from '../commit/requests.ts'
import { DELETE, GET } from '../map/record.ts'
import { encodeValue, idempotentVerb, TRANSACTION } from '../route/body.ts'
import { refusal } from '../route/failure.ts'
import { Operation } from '../route/operation.ts'
import { type ChangeEffect, changePart } from '../route/parts.ts'
import type { Router } from '../route/router.ts'
import { orderedKey } from '../route/write-order.ts'
import type { SessionLease } from './session-lease.ts'

const BIND = idempotentVerb(BINDING_COMMAND.bind, encodeValue, expectOk)
const UNBIND = idempotentVerb(BINDING_COMMAND.unbind, encodeValue, expectOk)
/** With fewer keys, a lease does not look for those that were written or deleted since. */
const FEW_KEYS = 256
/** How many requests for the keys of a lease are under way at once. */
const AT_ONCE = 256

export class RangedKeys {
  readonly #router: Router
  readonly #bindings = new Map<string, Binding>()
  /** The number of keys at which the next search for changed ones begins. */
  #pruneAt = FEW_KEYS

  constructor(router: Router) {
    this.#router = router
  }

  /** Writes a key, and lets its shard bind it to the lease. Rejects with `FENCED` if the lease is over. */
  async set(given: ChangeEffect, { id, shard: home }: SessionLease, options: CallOptions): Promise<void> {
    const router = this.#router
    const change = stored(given)
    const { map, key } = change
    const binding = { map, key, revision: 0, lease: id, home }
    const guard: Guard = {
      home,
      check: (call) => router.ask(BIND, home, call, (writer) => writeBinding(writer, binding)),
    }
    const write = {
      verb: TRANSACTION,
      asked: { map, key, value: change.type === 'set' ? change.value : NO_BYTES },
      parts: [changePart(change), leasedPart(binding)],
    }
    const { revision } = await keepingPlace(router, { map, key }, options, (left) =>
      guarded(router, write, guard, left),
    )
    this.#bindings.set(orderedKey(map, key), { ...binding, revision })
    if (this.#bindings.size >= this.#pruneAt) void this.#prune()
  }

  /** Deletes the keys of a lease that has ended. The cluster does that too, but a moment later. */
  async deleteAll(options: CallOptions): Promise<void> {
    const deadline = new Deadline(this.#router, options)
    await this.#forEach(async ({ map, key, revision: ifRevision }) => {
      try {
        await this.#router.submit(new Operation(DELETE, { map, key, ifRevision }), deadline.options())
      } catch (error) {
        if (isTroupeError(error, 'CONFLICT')) return
        throw isTroupeError(error) ? stillThere(error) : error
      }
    })
    this.#bindings.clear()
  }

  /** Unbinds the keys that were written or deleted since. Their home cannot see that, and would fill up with them. */
  async #prune(): Promise<void> {
    const router = this.#router
    this.#pruneAt = Number.POSITIVE_INFINITY
    const unbindChanged = async (binding: Binding): Promise<void> => {
      const { map, key, revision, home } = binding
      const found = await router.submit(new Operation(GET, { map, key }), {})
      if (found.value !== undefined && found.revision === BigInt(revision)) return
      await router.ask(UNBIND, home, {}, (writer) => writeBinding(writer, binding))
      if (this.#bindings.get(orderedKey(map, key)) === binding) this.#bindings.delete(orderedKey(map, key))
    }
    // The next search finds the keys that this one has missed.
    await this.#forEach(unbindChanged).catch(() => {})
    this.#pruneAt = 2 * this.#bindings.size + FEW_KEYS
  }

  async #forEach(use: (binding: Binding) => Promise<void>): Promise<void> {
    const all = [...this.#bindings.values()]
    for (let at = 0; at < all.length; at += AT_ONCE) await Promise.all(all.slice(at, at + AT_ONCE).map(use))
  }
}

function expectOk(bytes: Uint8Array): void {
  const { status, revision } = decodeCommandReply(bytes)
  if (status === 'full')
    throw new TroupeError('FULL', 'the leases of one shard have as many keys as it allows: end some of these leases')
  if (status !== 'ok') throw refusal(status, revision)
}

function stillThere(cause: TroupeError): TroupeError {
  const message = `${cause.message}; the lease has ended, and the cluster deletes its keys once their shards answer`
  return new TroupeError(cause.code, message, { details: cause.details, cause, outcome: 'unknown' })
}
