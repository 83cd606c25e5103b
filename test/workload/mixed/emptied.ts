/**
 * The `emptied` workload: runs the mixed workload, then deletes everything. After that every kind of call must succeed.
 * After another deletion, the cluster must keep no more than a new one.
 */

import { defineMap } from '../../../src/api/data/map/map.ts'
import { defineQueue } from '../../../src/api/message/queue.ts'
import { defineTopic } from '../../../src/api/message/topic.ts'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import { ignoring } from '../../../src/base/error.ts'
import type { Millis } from '../../../src/base/time.ts'
import { describeFailure, Violation } from '../../../src/testing/simulation/check/ledger.ts'
import type { Program, ProgramContext } from '../../../src/testing/simulation/cluster/program.ts'
import type { Workload, WorkloadPorts } from '../workload.ts'
import { mixedWorkload } from './mixed.ts'
import { MAPS } from './things.ts'

/** How long the cluster rests at the end: longer than shards keep anything for clients that may return. */
const REST_MS: Millis = 4_000_000
/**
 * The time within which a shard resends messages that another shard had no room for. Such messages create their queues
 * again.
 */
const RETRY_DELAY_MS: Millis = 6000
const VISITED = defineMap<number>('visited')
/** How many keys are visited: so many that each shard has some. */
const VISITS = 200

export function emptiedWorkload(ports: WorkloadPorts): Workload {
  const mixed = mixedWorkload(ports)
  let working = mixed.programs.length
  const leaving = mixed.programs.map(
    (program): Program => ({
      ...program,
      isSpared: true,
      async run(troupe, context) {
        await program.run(troupe, context)
        working--
      },
    }),
  )
  const cleaner: Program = {
    name: 'cleaner',
    isSpared: true,
    async run(troupe, context) {
      const { sleep } = context
      while (working > 0) await sleep(RETRY_DELAY_MS)
      while (!(await isEmpty(troupe))) await sleep(RETRY_DELAY_MS)
      await callAgain(troupe, context)
      while (!(await isEmpty(troupe))) await sleep(RETRY_DELAY_MS)
      await sleep(REST_MS)
      // Visit all shards, because shards learn the time from commands, and then forget idle sessions.
      for (let at = 0; at < VISITS; at++) await troupe.map(VISITED).set(`${at}`, at)
      for (let at = 0; at < VISITS; at++) await troupe.map(VISITED).delete(`${at}`)
      await troupe.close()
    },
  }
  return { ...mixed, programs: [...leaving, cleaner], emptyingMs: 2 * REST_MS }
}

/**
 * Deletes everything. Returns true if there was nothing to delete, and false if that cannot be said yet: the cluster may
 * count a program that has just ended as a consumer or member, and a node may still wait for its disk.
 */
async function isEmpty(troupe: Troupe): Promise<boolean> {
  const found = await deleteAll(troupe).catch(ignorePassing)
  return found === 0
}

const ignorePassing = ignoring('CONFLICT', 'TIMEOUT', 'UNREACHABLE', 'NO_QUORUM', 'OUTCOME_UNKNOWN')

/** Deletes everything, and returns how much there was. */
async function deleteAll(troupe: Troupe): Promise<number> {
  let found = 0
  const end = async (deletion: Promise<unknown>): Promise<void> => {
    found++
    await deletion.catch(ignorePassing)
  }
  for (const { queue, id } of await troupe.schedules.list()) await end(troupe.schedules.remove({ name: queue }, id))
  for (const { name } of await troupe.cluster.queues()) {
    const [first = name, placement] = name.split('@')
    const options = placement === undefined ? {} : { placement }
    await end(troupe.queue(defineQueue(first, { ...options, keepRules: true })).delete())
  }
  for (const { name } of await troupe.cluster.topics()) await end(troupe.topic(defineTopic(name)).delete())
  for (const map of MAPS) for await (const { key } of troupe.map(map).scan()) await end(troupe.map(map).delete(key))
  return found
}

const NAME = 'again'
/** The map, queue and topic have no placement, so that they are in different shards. */
const MAP = defineMap<string>(NAME)
const QUEUE = defineQueue<string>(NAME)
const TOPIC = defineTopic<string>(NAME)
/** A value so large that it is sent in several pieces. */
const LARGE: string = 'x'.repeat(500)
const LONG_TIMEOUT = { timeout: 5000 }
/** How long calls may be refused: by then the leases of killed programs have expired. */
const ROOM_MS: Millis = 120_000
const PAUSE_MS: Millis = 1000
const YEAR_MS: Millis = 31_536_000_000

const CALLS: Readonly<Record<string, (troupe: Troupe, context: ProgramContext) => Promise<unknown>>> = {
  async 'set and delete a key'(troupe) {
    await troupe.map(MAP).set(NAME, LARGE, LONG_TIMEOUT)
    await troupe.map(MAP).delete(NAME, LONG_TIMEOUT)
  },
  async 'hold a lock'(troupe) {
    const lock = await troupe.lock(NAME, LONG_TIMEOUT)
    await lock.release(LONG_TIMEOUT)
  },
  async 'attach a key to a lease'(troupe) {
    const lease = await troupe.lease({ ttl: 5000, ...LONG_TIMEOUT })
    await lease.set(MAP, NAME, NAME, LONG_TIMEOUT)
    await lease.end(LONG_TIMEOUT)
  },
  async 'have a message with an id worked off, which emits, publishes and leaves a result'(troupe) {
    const worker = troupe.queue(QUEUE).work((message, { emit, publish, result }) => {
      if (message.value !== LARGE) return
      emit(QUEUE, NAME)
      publish(TOPIC, NAME)
      result(NAME)
    })
    try {
      await troupe.queue(QUEUE).request(LARGE, { ...LONG_TIMEOUT, deduplicate: { id: NAME, window: 1000 } })
    } finally {
      await worker.close()
    }
  },
  async 'have a schedule'(troupe) {
    await troupe.schedule(QUEUE, NAME, { every: YEAR_MS }, { value: NAME, ...LONG_TIMEOUT })
    await troupe.schedules.remove(QUEUE, NAME, LONG_TIMEOUT)
  },
  async 'read a topic in a group'(troupe, { sleep }) {
    await troupe.topic(TOPIC).publish(NAME, LONG_TIMEOUT)
    const over = new AbortController()
    void sleep(LONG_TIMEOUT.timeout).then(() => over.abort(new Error('nothing was read')))
    const batches = troupe.topic(TOPIC).subscribe({ group: NAME, from: 'earliest', signal: over.signal })
    for await (const batch of batches) return batch.commit(LONG_TIMEOUT)
    throw new Error('the subscription ended')
  },
}

/**
 * Checks that limits have room again after everything was deleted: makes each kind of call until it succeeds. Rejects if
 * a kind has not succeeded within two minutes.
 */
async function callAgain(troupe: Troupe, context: ProgramContext): Promise<void> {
  for (const [what, call] of Object.entries(CALLS)) {
    const deadline = context.now() + ROOM_MS
    for (let error = await failureOf(call(troupe, context)); error !== undefined;) {
      if (context.now() >= deadline) {
        throw new Violation(`after everything was deleted, it was impossible to ${what}: ${describeFailure(error)}`)
      }
      await context.sleep(PAUSE_MS)
      error = await failureOf(call(troupe, context))
    }
  }
}

function failureOf(call: Promise<unknown>): Promise<unknown> {
  return call.then(
    () => undefined,
    (error: unknown) => error ?? new Error('no error'),
  )
}
