/** Generators for all calls on a `Troupe`, and on locks, offices, leases, latches and barriers. */

import type { Barrier, Latch } from '../../../src/api/data/lock/barrier.ts'
import type { CampaignOptions, ObserveOptions, Office } from '../../../src/api/data/lock/election.ts'
import type { Lease, Lock, LockOptions, ReadWriteLockOptions } from '../../../src/api/data/lock/lock.ts'
import type { RateLimiter, RateLimitOptions, TakeOptions } from '../../../src/api/data/rate-limit.ts'
import type { ScheduleOptions, ScheduleTime } from '../../../src/api/message/schedule/schedule.ts'
import type { PatternSubscribeOptions } from '../../../src/api/message/topic.ts'
import type { Worker } from '../../../src/api/message/worker/handler.ts'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import type { Transaction } from '../../../src/api/transaction/run.ts'
import { isTroupeError } from '../../../src/base/error.ts'
import type { Fence } from '../../../src/contract/contract.ts'
import type { Actor, CallsOf, OptionsOf } from './actor.ts'
import { chooseNamed, choosePosition, TIMEOUT_MS, UNIT_MS } from './choice.ts'
import { EXPIRY, fenceOf, MAP_CALLS } from './map-calls.ts'
import { timeOf } from './message-options.ts'
import { QUEUE_CALLS } from './queue-calls.ts'
import { show } from './show.ts'
import { contentOf, countOf, headersOf, keyOf, keysOf, mapOf, nameFor, queueFor } from './things.ts'
import { noteRecords, TOPIC_CALLS } from './topic-calls.ts'

const ttl = (actor: Actor): number => actor.mostly([1000, 13_000], [999, 2 ** 31, 2 ** 42, 2 ** 42 + 1])
const place = (actor: Actor): { readonly map: ReturnType<typeof mapOf>; readonly key: string } => ({
  map: mapOf(actor),
  key: keyOf(actor),
})
const LOCK: OptionsOf<LockOptions> = {
  ttl,
  lockDelay: (actor) => actor.mostly([0, 3000], [86_400_000, 86_400_001]),
  wait: (actor) => actor.pick(true, false),
  value: (actor) => actor.mostly<unknown>(['me', 7], ['x'.repeat(1100)]),
  with: place,
}
const SHARED_LOCK: OptionsOf<ReadWriteLockOptions> = { ...LOCK, shared: (actor) => actor.pick(true, false) }
const CAMPAIGN: OptionsOf<CampaignOptions> = { ttl, candidate: (actor) => actor.pick('n1', 'n2'), with: place }
const OBSERVE: OptionsOf<ObserveOptions> = { with: place }
const PATTERN: OptionsOf<PatternSubscribeOptions> = {
  onSkipped: () => () => {},
  from: (actor) => actor.pick('earliest', 'latest'),
  batch: (actor) => actor.pick(1, 100),
}
const SCHEDULE: OptionsOf<Omit<ScheduleOptions<unknown>, 'value'>> = {
  headers: headersOf,
  missed: (actor) => actor.pick('skip', 'latest', 'all'),
  overlap: (actor) => actor.pick('queue', 'ordered', 'skip', 'replace'),
  until: timeOf,
}
const RATE: OptionsOf<Pick<RateLimitOptions, 'burst'>> = { burst: (actor) => actor.mostly([1, 3], [0, 2 ** 53 - 1]) }
const TAKE: OptionsOf<TakeOptions> = { cost: countOf }

/** Generators for the calls on a lock that is held. */
const LOCK_CALLS: CallsOf<Lock> = {
  release: (actor) => held(actor, actor.locks, (lock) => actor.call(lock, 'release', actor.timeLimit)),
}
const OFFICE_CALLS: Omit<CallsOf<Office>, keyof CallsOf<Lock>> = {
  resign: (actor) => held(actor, actor.offices, (office) => actor.call(office, 'resign', actor.timeLimit)),
  handover: (actor) =>
    held(actor, actor.offices, (office) => actor.call(office, 'handover', actor.pick('n1', 'n2'), actor.timeLimit)),
}
const LEASE_CALLS: CallsOf<Lease> = {
  set: (actor) => {
    const lease = actor.recent(actor.leases)
    if (lease === undefined) return undefined
    return actor.call(lease, 'set', mapOf(actor), keyOf(actor), contentOf(actor), actor.timeLimit)
  },
  end: (actor) => held(actor, actor.leases, (lease) => actor.call(lease, 'end', actor.timeLimit)),
}
const WORKER_CALLS: CallsOf<Worker> = {
  drain: (actor) => held(actor, actor.workers, (worker) => actor.call(worker, 'drain', { timeout: TIMEOUT_MS })),
  close: (actor) => held(actor, actor.workers, (worker) => actor.call(worker, 'close')),
}
const LATCH_CALLS: CallsOf<Latch> = {
  countDown: (actor) => actor.call(latch(actor), 'countDown', actor.timeLimit),
  wait: (actor) => actor.call(latch(actor), 'wait', actor.timeLimit),
}
const BARRIER_CALLS: CallsOf<Barrier> = {
  arrive: (actor) => {
    const barrier = actor.call(actor.troupe, 'barrier', nameFor(actor), actor.mostly([1, 2], [0]))
    return actor.call(barrier, 'arrive', actor.timeLimit)
  },
}
const RATE_CALLS: CallsOf<RateLimiter> = {
  take: async (actor) => {
    const handle = limiter(actor)
    const take = (): Promise<unknown> => actor.call(handle, 'take', keyOf(actor), actor.options(TAKE))
    return [await take(), await take(), await take()]
  },
  reset: (actor) => actor.call(limiter(actor), 'reset', keyOf(actor), actor.timeLimit),
}

const all =
  (calls: CallsOf<object>) =>
  (actor: Actor): unknown =>
    one(actor, calls)

/**
 * The calls that are not drawn: actors, entities, workflows and `idle` have tests of their own, changes of the
 * members are faults, and logs belong to the process, which the simulation lacks.
 */
type OtherCalls =
  | 'retire'
  | 'entity'
  | 'entities'
  | 'workflow'
  | 'workflows'
  | 'idle'
  | 'spawn'
  | 'whereis'
  | 'actors'
  | 'tenantTransaction'
type ClusterCalls = 'status' | 'nodes' | 'maps' | 'queues' | 'queueStats' | 'topics' | 'locks'
/** The names of the generators for `troupe.schedules`. A seed draws by name, so other names would change its program. */
type ScheduleCalls = 'schedules' | 'unschedule' | 'pauseSchedule' | 'resumeSchedule' | 'nextFirings'

const TROUPE_CALLS: CallsOf<Omit<Troupe, OtherCalls> & Record<ClusterCalls | ScheduleCalls, () => void>> = {
  map: all(MAP_CALLS),
  rateLimit: all(RATE_CALLS),
  queue: all(QUEUE_CALLS),
  topic: all(TOPIC_CALLS),
  subscribe: (actor) => {
    const signal = actor.life()
    const pattern = actor.mostly(['topics.*', 'topics.>'], ['>', 'topics.1'])
    const batches = actor.call(actor.troupe, 'subscribe', pattern, { ...actor.some(PATTERN), signal })
    actor.begin('a subscription', signal, async () => {
      for await (const batch of batches) noteRecords(actor, batch)
    })
  },
  transaction: (actor) => {
    if (actor.random.below(3) > 0) return transactAnywhere(actor)
    const [first, second] = [mapOf(actor), mapOf(actor)]
    const [key, content, queue] = [keyOf(actor), contentOf(actor), queueFor(actor)]
    const use = async ({ get, set, delete: remove, emit }: Transaction): Promise<unknown> => {
      const found = await get(first, key)
      if (found === undefined) set(second, key, content)
      else remove(second, key)
      emit(queue, content)
      return found
    }
    const placement = actor.mostly([first.name.split('@')[1] ?? first.name], ['', 'elsewhere'])
    return actor.call(actor.troupe, 'transaction', placement, key, use, actor.timeLimit)
  },
  maps: (actor) => actor.call(actor.troupe.cluster, 'maps', actor.timeLimit),
  queueStats: (actor) => actor.call(actor.troupe.cluster, 'queueStats', actor.timeLimit),
  trace: (actor) => actor.call(actor.troupe, 'trace', 'some work', () => one(actor, QUEUE_CALLS)),
  queues: (actor) => actor.call(actor.troupe.cluster, 'queues', actor.timeLimit),
  topics: (actor) => actor.call(actor.troupe.cluster, 'topics', actor.timeLimit),
  schedule: (actor) => {
    const options = { ...actor.options(SCHEDULE), value: contentOf(actor) }
    return actor.call(actor.troupe, 'schedule', queueFor(actor), scheduleId(actor), ruleOf(actor), options)
  },
  unschedule: (actor) =>
    actor.call(actor.troupe.schedules, 'remove', queueFor(actor), scheduleId(actor), actor.timeLimit),
  pauseSchedule: (actor) =>
    actor.call(actor.troupe.schedules, 'pause', queueFor(actor), scheduleId(actor), actor.timeLimit),
  resumeSchedule: (actor) =>
    actor.call(actor.troupe.schedules, 'resume', queueFor(actor), scheduleId(actor), actor.timeLimit),
  nextFirings: (actor) =>
    actor.call(actor.troupe.schedules, 'nextFirings', queueFor(actor), scheduleId(actor), {
      ...actor.timeLimit,
      count: 3,
    }),
  schedules: (actor) => actor.call(actor.troupe.schedules, 'list', actor.timeLimit),
  lock: async (actor) =>
    hold(actor, await actor.call(actor.troupe, 'lock', nameFor(actor), actor.options(SHARED_LOCK))),
  withLock: (actor) => {
    const run = (lock: Lock): Promise<boolean> => actor.troupe.verify(lock)
    return actor.call(actor.troupe, 'withLock', nameFor(actor), run, actor.options(SHARED_LOCK))
  },
  semaphore: async (actor) => {
    const permits = actor.mostly([1, 2], [0, 2 ** 32 - 2, 2 ** 32 - 1])
    return hold(actor, await actor.call(actor.troupe, 'semaphore', nameFor(actor), permits, actor.options(LOCK)))
  },
  campaign: async (actor) => {
    const office = await actor.call(actor.troupe, 'campaign', nameFor(actor), actor.options(CAMPAIGN))
    actor.offices.push(office)
    return hold(actor, office)
  },
  observe: (actor) => {
    const signal = actor.life()
    const states = actor.call(actor.troupe, 'observe', nameFor(actor), { ...actor.some(OBSERVE), signal })
    actor.follow('an observer', states, signal)
  },
  singleton: (actor) => {
    const run = (office: Office): string => `done by ${office.name}`
    return actor.call(actor.troupe, 'singleton', nameFor(actor), run, actor.options(CAMPAIGN))
  },
  verify: (actor) => {
    const sequencer = actor.mostly([actor.recent(actor.locks)?.sequencer ?? '1.first'], ['', 'first'])
    return actor.call(actor.troupe, 'verify', actor.pick<Fence | string>(fenceOf(actor), sequencer), actor.timeLimit)
  },
  locks: (actor) => actor.call(actor.troupe.cluster, 'locks', actor.timeLimit),
  lease: async (actor) => {
    const lease = await actor.call(actor.troupe, 'lease', { ...actor.timeLimit, ttl: ttl(actor) })
    actor.leases.push(lease)
  },
  latch: all(LATCH_CALLS),
  barrier: all(BARRIER_CALLS),
  once: (actor) => {
    const value = contentOf(actor)
    return actor.call(actor.troupe, 'once', nameFor(actor), () => value, actor.timeLimit)
  },
  // Leave the answer out of the record, because drivers describe themselves differently.
  status: async (actor) => {
    await actor.call(actor.troupe.cluster, 'status', actor.timeLimit)
  },
  health: async (actor) => {
    await actor.call(actor.troupe, 'health', actor.timeLimit)
  },
  metrics: async (actor) => {
    await actor.call(actor.troupe, 'metrics', actor.timeLimit)
  },
  nodes: async (actor) => {
    const asking = actor.call(actor.troupe.cluster, 'nodes', { ...actor.timeLimit, sample: actor.pick(0, 100) })
    await asking.catch((error: unknown) => {
      // Ignore the error UNSUPPORTED, because the memory driver has no nodes.
      if (!isTroupeError(error, 'UNSUPPORTED')) throw error
    })
  },
  outcome: async (actor) => {
    // Ignore errors of the memory driver, which knows no operations and no ids.
    await actor.call(actor.troupe, 'outcome', actor.pick('', 'x', '0.0.0'), actor.timeLimit).catch(() => undefined)
  },
  // Do not drain or close the driver, because the simulation does that.
  drain: () => undefined,
  close: () => undefined,
}

const HELD_CALLS = { ...LOCK_CALLS, ...OFFICE_CALLS, ...LEASE_CALLS, ...WORKER_CALLS }
/** The features that calls are drawn from. Those with many calls are drawn more often. */
const FEATURES: readonly ((actor: Actor) => unknown)[] = [
  ...Array.from({ length: 8 }, () => TROUPE_CALLS.queue),
  ...Array.from({ length: 4 }, () => TROUPE_CALLS.topic),
  ...Array.from({ length: 4 }, () => TROUPE_CALLS.map),
  ...Array.from({ length: 3 }, () => QUEUE_CALLS.send),
  QUEUE_CALLS.work,
  all(HELD_CALLS),
  all(TROUPE_CALLS),
  all(TROUPE_CALLS),
  all(TROUPE_CALLS),
]

/** Draws a random call and makes it. */
export async function act(actor: Actor): Promise<unknown> {
  return FEATURES[choosePosition(actor.random, FEATURES.length)]?.(actor)
}

function one(actor: Actor, calls: CallsOf<object>): unknown {
  return chooseNamed(actor.random, actor.habits.filter<(actor: Actor) => unknown>(calls))?.(actor)
}

function hold<Held extends Lock>(actor: Actor, lock: Held): Pick<Lock, 'name' | 'token'> {
  const { name, token } = lock
  actor.locks.push(lock)
  actor.remember(actor.memories.fences, { name, token })
  return { name, token }
}

/** Makes a call on a lock, office or lease that is held, and mostly forgets it afterwards. */
function held<Held, Result>(actor: Actor, all: Held[], use: (held: Held) => Result): Result | undefined {
  const found = actor.recent(all)
  if (found === undefined) return undefined
  if (actor.random.below(4) > 0) all.splice(all.indexOf(found), 1)
  return use(found)
}

function latch(actor: Actor): Latch {
  return actor.call(actor.troupe, 'latch', nameFor(actor), actor.mostly([1, 2], [0]))
}

/** Reads and changes a few keys, which may be in any shards. */
function transactAnywhere(actor: Actor): Promise<unknown> {
  const draw = (key: string) => {
    const action = actor.pick('get', 'set', 'delete')
    return { action, map: mapOf(actor), key, content: contentOf(actor), expiry: actor.some(EXPIRY) }
  }
  const steps = [...keysOf(actor), ...keysOf(actor)].map(draw)
  const [queue, message] = actor.pick(true, false) ? [queueFor(actor), contentOf(actor)] : []
  const options = actor.options<{ readonly fence?: Fence }>({ fence: fenceOf })
  const use = async ({ get, set, delete: remove, emit }: Transaction): Promise<unknown> => {
    const found: unknown[] = []
    for (const { action, map, key, content, expiry } of steps) {
      if (action === 'get') found.push(await get(map, key))
      else if (action === 'set') set(map, key, content, expiry)
      else remove(map, key)
    }
    if (queue !== undefined) emit(queue, message)
    return found
  }
  actor.note(`transaction(${show({ steps, queue, message, ...options })})`)
  return actor.troupe.transaction(use, options)
}

function limiter(actor: Actor): RateLimiter {
  const limit = actor.mostly([2], [1, 0, 1.5])
  return actor.call(actor.troupe, 'rateLimit', nameFor(actor), { ...actor.some(RATE), limit, per: limit * UNIT_MS })
}

function scheduleId(actor: Actor): string {
  return actor.mostly(['nightly', 'hourly'], ['', 'x'.repeat(257)])
}

function ruleOf(actor: Actor): ScheduleTime {
  return actor.pick<() => ScheduleTime>(
    () => ({ at: timeOf(actor) }),
    () => ({ every: actor.mostly([10_000, 30_000], [1e12, 1e12 + 1, 0]), from: timeOf(actor) }),
    () => ({
      every: 'day',
      at: actor.mostly(['00:01', '00:02'], ['24:00']),
      from: actor.pick('2026-01-01', '2026-02-30'),
    }),
    () => ({ cron: actor.mostly(['3,33 * * * * *', '* * * * *'], ['0 0 30 2 *', 'x']) }),
  )()
}
