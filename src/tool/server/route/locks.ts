import type { Lock, LockState } from '../../../api/data/lock/lock.ts'
import type { Millis } from '../../../base/time.ts'
import { LIST_LOCKS } from '../../operation/cluster.ts'
import { text } from '../../operation/field.ts'
import type { JsonValue } from '../schema/answer/basic.ts'
import type { LockItem } from '../schema/answer/locks.ts'
import { toJson } from '../schema/json-value.ts'
import { type Held, nodeOf, placeIn } from '../service/holdings.ts'
import { isWorkflowLock } from '../workflow/data.ts'
import { listed, listFields, sortedSlice } from './list.ts'
import { routeOf } from './operation-route.ts'
import { type Routes, route } from './route.ts'
import { onAll } from './targets.ts'
import { leaseField, waitField } from './wait.ts'

const MOST_WAITERS = 20
const LOCK = text('The name of the lock.')
const RECEIPT = text('The receipt of the lock.')
const TTL = leaseField('For how long the lock is yours.')
const WRITE = { right: 'write', kind: 'lock', name: 'lock' } as const

export const LOCK_ROUTES: Routes = {
  'GET /api/locks': routeOf(LIST_LOCKS, onAll('lock'), {
    note: 'The list includes offices.',
    query: listFields('lock', 'waiting'),
    answer: async (call) => {
      const all = (await call.perform()).filter(({ name }) => !isWorkflowLock(name))
      return sortedSlice(listed('lock', all, call).map(lockItem), call.query)
    },
  }),
  'POST /api/lock/acquire': route({
    summary: 'Acquire a lock, and wait for it in line. Extend it before its time is over.',
    access: WRITE,
    query: { lock: LOCK, ttl: TTL, wait: waitField('How long to wait.', 0, 0) },
    answer: async (services, call) => {
      const { lock: name, ttl, wait } = call.query
      const how = wait === 0 ? { wait: false, signal: call.options.signal } : { timeout: wait, signal: call.lasting() }
      const lock = await services.troupe.lock(name, { ...how, value: 'HTTP API' })
      const receipt = services.holdings.add(new HeldLock(lock, placeIn(services.namespace, 'lock', name)), ttl)
      call.ifLost(() => services.holdings.release(receipt))
      return { receipt, token: `${lock.token}`, until: services.clock.wallTime() + ttl }
    },
  }),
  'POST /api/lock/extend': route({
    summary: 'Keep a lock for longer.',
    access: WRITE,
    query: { lock: LOCK, receipt: RECEIPT, ttl: TTL },
    isAction: false,
    answer: async ({ nodes, clock, namespace }, { query: { lock, receipt, ttl } }) => {
      const change = { receipt, outcome: 'extend', lease: ttl, place: placeIn(namespace, 'lock', lock) } as const
      await nodes.askNode(nodeOf(receipt), 'settle', change)
      return { until: clock.wallTime() + ttl }
    },
  }),
  'POST /api/lock/release': route({
    summary: 'Release a lock.',
    access: WRITE,
    query: { lock: LOCK, receipt: RECEIPT },
    answer: async ({ nodes, namespace }, { query: { lock, receipt } }) => {
      const change = { receipt, outcome: 'release', place: placeIn(namespace, 'lock', lock) } as const
      await nodes.askNode(nodeOf(receipt), 'settle', change)
      return { changed: 1 }
    },
  }),
}

/** A lock that this server holds for a client. */
class HeldLock implements Held {
  readonly place: string
  readonly #lock: Lock

  constructor(lock: Lock, place: string) {
    this.place = place
    this.#lock = lock
  }

  get lost(): AbortSignal {
    return this.#lock.signal
  }

  release(): Promise<void> {
    return this.#lock.release()
  }

  expire(): Promise<void> {
    return this.release()
  }

  async settle({ outcome, lease = 0 }: { readonly outcome: string; readonly lease?: Millis }): Promise<Millis> {
    if (outcome === 'extend') return lease
    await this.#lock.release()
    return 0
  }
}

function lockItem({ name, holders, waiting, waiters = [] }: LockState): LockItem {
  return {
    lock: name,
    holders: holders.map((holder) => ({
      token: `${holder.token}`,
      permits: holder.permits,
      value: readable(holder),
      program: holder.program,
    })),
    waiting,
    waiters: waiters.slice(0, MOST_WAITERS).map((waiter) => ({ value: readable(waiter), program: waiter.program })),
  }
}

/** Returns the value of a lock's holder; undefined if it cannot be read, because another version has written it. */
function readable(holder: { readonly value: unknown }): JsonValue {
  try {
    return toJson(holder.value)
  } catch {
    return null
  }
}
