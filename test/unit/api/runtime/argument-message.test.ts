import { describe, expect, test } from 'vitest'
import { defineMap } from '../../../../src/api/data/map/map.ts'
import { defineQueue } from '../../../../src/api/message/queue.ts'
import { exponentialDelay, fixedDelay } from '../../../../src/api/message/retry.ts'
import { defineTopic } from '../../../../src/api/message/topic.ts'
import { createTroupe } from '../../../../src/api/runtime/open-troupe.ts'
import type { Troupe } from '../../../../src/api/runtime/troupe.ts'
import { planCron } from '../../../../src/base/calendar/cron.ts'
import { SeededRandom } from '../../../../src/base/random.ts'
import { memoryDriver } from '../../../../src/testing/memory/memory.ts'
import { EventQueue } from '../../../../src/testing/simulation/world/event-queue.ts'
import { TestCluster } from '../../native/engine/cluster/cluster.ts'

/** A value as it may come from JavaScript, where no compiler checks the type. */
const bad = <Value>(value: unknown): Value => value as Value

const users = defineMap<unknown>('users')
const jobs = defineQueue<unknown>('jobs')
const events = defineTopic<unknown>('events')

type Attempt = (troupe: Troupe) => unknown

/** Calls that fail before they reach a driver. */
const CALLS: [string, Attempt][] = [
  ["`definition` must be the result of defineMap(), got 'users'", (troupe) => troupe.map(bad<typeof users>('users'))],
  ["`key` must be a string of at least 1 character, got ''", (troupe) => troupe.map(users).get('')],
  ['`key` must be a string, got 7', (troupe) => troupe.map(users).get(bad(7))],
  [
    "`key` must be well-formed Unicode, got '\\ud800': UTF-8 cannot encode half a surrogate pair",
    (troupe) => troupe.map(users).get('\ud800'),
  ],
  ['`key` must have at most 4096 bytes, got 5000', (troupe) => troupe.map(users).get('x'.repeat(5000))],
  [
    "the value of 'ann' must not be undefined: use null, or delete the key",
    (troupe) => troupe.map(users).set('ann', undefined),
  ],
  [
    "map.get has no option 'timeuot'; did you mean 'timeout'?",
    (troupe) => troupe.map(users).get('ann', bad({ timeuot: 5 })),
  ],
  ['the options of map.get must be an object, got 5', (troupe) => troupe.map(users).get('ann', bad(5))],
  [
    "`timeout` must be a duration above 0 (milliseconds, or a text such as '5s'), or Infinity, got -5",
    (troupe) => troupe.map(users).get('ann', { timeout: -5 }),
  ],
  [
    '`signal` must be an AbortSignal, got an AbortController',
    (troupe) => troupe.map(users).get('ann', { signal: bad(new AbortController()) }),
  ],
  [
    "`read` must be 'linearizable', 'local' or { maxStaleness }, got 'stale'",
    (troupe) => troupe.map(users).get('ann', { read: bad('stale') }),
  ],
  [
    '`ifRevision` must be a bigint of at least 0n, got 3: pass the `revision` of an entry, or 0n for a key that must not exist yet',
    (troupe) => troupe.map(users).set('ann', 1, { ifRevision: bad(3) }),
  ],
  [
    '`fence` must be a lock, an office, or { name, token } with a bigint as token, got an object',
    (troupe) => troupe.map(users).set('ann', 1, { fence: bad({}) }),
  ],
  ['`change` must be a function, got undefined', (troupe) => troupe.map(users).update('ann', bad(undefined))],
  ['`limit` must be an integer of at least 0, or Infinity, got -1', (troupe) => troupe.map(users).scan({ limit: -1 })],
  ['`priority` must be an integer from 0 to 9, got 10', (troupe) => troupe.queue(jobs).send(1, { priority: 10 })],
  [
    '`at` must be a time before the year 2248 in milliseconds since 1970, as Date.now() gives it, got a Date',
    (troupe) => troupe.queue(jobs).send(1, { at: bad(new Date()) }),
  ],
  [
    '`delay` and `at` cannot be combined: leave one of them out',
    (troupe) => troupe.queue(jobs).send(1, { delay: 5, at: 5 }),
  ],
  [
    "`deduplicate.mode` must be 'drop', 'replace', 'debounce' or 'requeue', got 'skip'",
    (troupe) => troupe.queue(jobs).send(1, { deduplicate: { id: 'a', mode: bad('skip') } }),
  ],
  [
    '`headers` must be a plain object of strings, got a Map',
    (troupe) => troupe.queue(jobs).send(1, { headers: bad(new Map()) }),
  ],
  [
    "the header 'tenant' must be a string, got 7",
    (troupe) => troupe.queue(jobs).send(1, { headers: { tenant: bad(7) } }),
  ],
  ['`values` must be an array or another iterable object, got 7', (troupe) => troupe.queue(jobs).sendAll(bad(7))],
  [
    'the number of children must be an integer from 1 to 1000, got 0',
    (troupe) => troupe.queue(jobs).sendFlow(1, () => undefined),
  ],
  [
    '`children` must be a synchronous function, got one that returned a promise',
    (troupe) =>
      troupe.queue(jobs).sendFlow(
        1,
        bad(async () => undefined),
      ),
  ],
  [
    '`prefetch` must be an integer of at least 0, got -1',
    (troupe) => troupe.queue(jobs).work(() => 1, { prefetch: -1 }),
  ],
  [
    '`concurrency` must be an integer of at least 1, got 2n',
    (troupe) => troupe.queue(jobs).work(() => 1, { concurrency: bad(2n) }),
  ],
  [
    "`state` must be 'waiting', 'delayed', 'leased' or 'dead', got 'lost'",
    (troupe) => troupe.queue(jobs).peek({ state: bad('lost') }),
  ],
  [
    "a partition of 'events' must be an integer from 0 to 7, got 8",
    (troupe) => troupe.topic(events).subscribe({ from: { offsets: new Map([[8, 0n]]) } }),
  ],
  [
    "`group` must be a string of at least 1 character, without '/', got 'a/b'",
    (troupe) => troupe.topic(events).subscribe({ group: 'a/b' }),
  ],
  [
    "`from` must be 'earliest', 'latest' or { time } for a pattern, got an object: offsets belong to one topic",
    (troupe) => troupe.subscribe('*', { from: { offsets: new Map() } }),
  ],
  [
    'the time of a schedule must have exactly one of cron, every and at, got every and at',
    (troupe) => troupe.schedule(jobs, 'nightly', bad({ every: 5, at: 5 }), { value: 1 }),
  ],
  ["the name of a lock must be a string of at least 1 character, got ''", (troupe) => troupe.lock('')],
  [
    "`ttl` must be a duration from 1s to 139 years (milliseconds, or a text such as '5s'), got 10",
    (troupe) => troupe.lock('nightly', { ttl: 10 }),
  ],
  ['`permits` must be an integer from 1 to 4294967294, got 0', (troupe) => troupe.semaphore('api', 0)],
  ['`count` must be an integer of at least 1, got 1.5', (troupe) => troupe.barrier('round', 1.5)],
  [
    "the sequencer must be the text of `lock.sequencer`, such as '7.nightly', got 'nightly'",
    (troupe) => troupe.verify('nightly'),
  ],
  [
    `the name of a map must be 1 to 128 characters of A-Z a-z 0-9 . _ : / -, got '${'x'.repeat(64)}…' (129 characters)`,
    () => defineMap('x'.repeat(129)),
  ],
  ["`order` must be 'key' or 'none', got 'fifo'", () => defineQueue('jobs', { order: bad('fifo') })],
  ['`maxAttempts` must be an integer of at least 1, or Infinity, got 0', () => defineQueue('jobs', { maxAttempts: 0 })],
  ['`partitions` must be an integer from 1 to 1024, got 0', () => defineTopic('events', { partitions: 0 })],
  ['`jitter` must be a number from 0 to 1, got 2', () => fixedDelay(5, { jitter: 2 })],
  ['`factor` must be a number of at least 1, got NaN', () => exponentialDelay({ factor: Number.NaN })],
]

/** Calls whose arguments only a driver can check. */
const DRIVER_CALLS: [string, Attempt][] = [
  [
    "`from` must be the cursor of a change from this cluster, got 'here'",
    (troupe) => first(troupe.map(users).watch({ from: 'here' })),
  ],
  ["`id` must be the `id` that `send` resolved with, got '9'", (troupe) => troupe.queue(jobs).inspect('9')],
  [
    "`cron` must be an expression that fires at least once, got '0 0 30 2 *': no year has such a day; L is the last day of a month, as in 0 18 L * *",
    (troupe) => troupe.schedule(jobs, 'a', { cron: '0 0 30 2 *' }, { value: 1 }),
  ],
  [
    "`cron` must be an expression of five fields, such as '0 3 * * *' for 3:00 each day, got 'daily'",
    (troupe) => troupe.schedule(jobs, 'a', { cron: 'daily' }, { value: 1 }),
  ],
  [
    "`timeZone` must be an IANA name such as 'Europe/Berlin', got 'Mars'",
    (troupe) => troupe.schedule(jobs, 'a', { cron: '0 3 * * *', timeZone: 'Mars' }, { value: 1 }),
  ],
  [
    "the offset of partition 0 of 'events' must be at most 0n, where it ends, got 5n",
    (troupe) => troupe.topic(events).reset('billing', { offsets: new Map([[0, 5n]]) }),
  ],
]

function first(items: AsyncIterable<unknown>): Promise<unknown> {
  return items[Symbol.asyncIterator]().next()
}

async function messageOf(attempt: () => unknown): Promise<string> {
  try {
    await attempt()
  } catch (error) {
    return (error as Error).message
  }
  return 'nothing was thrown'
}

function openMemory(): Troupe {
  const time = new EventQueue()
  const driver = memoryDriver({}, { clock: time, scheduler: time, planCron })
  return createTroupe({ driver, clock: time, scheduler: time, random: new SeededRandom(7) })
}

describe('an error about an argument names the argument, the rule and the value', () => {
  const troupe = openMemory()

  test.each(CALLS)('a call with a wrong argument fails with this error: %s', async (message, attempt) => {
    expect(await messageOf(() => attempt(troupe))).toBe(message)
  })
})

test('both drivers refuse an argument with the same message', { tags: 'long' }, async () => {
  const memory = openMemory()
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 4)
  const driver = cluster.application(true)
  const computer = cluster.computerOf(driver)
  const native = createTroupe({ driver, clock: computer, scheduler: computer, random: new SeededRandom(3) })
  await cluster.run(4000)
  for (const [message, attempt] of DRIVER_CALLS) {
    const refused = messageOf(() => attempt(native))
    await cluster.run(1000)
    expect([await messageOf(() => attempt(memory)), await refused]).toEqual([message, message])
  }
})
