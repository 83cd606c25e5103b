/**
 * Checks that limits have room again after everything was deleted: every kind of call succeeds, although some calls had
 * been refused before.
 */

import { defineMap } from '../../../api/data/map/map.ts'
import { defineQueue } from '../../../api/message/queue.ts'
import { defineTopic } from '../../../api/message/topic.ts'
import type { Troupe } from '../../../api/runtime/troupe.ts'
import type { Millis } from '../../../base/time.ts'
import { describeFailure, Violation } from '../check/ledger.ts'
import type { ProgramContext } from '../cluster/program.ts'

const NAME = 'again'
/** The map, queue and topic have no placement, so that they are in different shards. */
const MAP = defineMap<string>(NAME)
const QUEUE = defineQueue<string>(NAME)
const TOPIC = defineTopic<string>(NAME)
/** A value so large that it is sent in several pieces. */
const LARGE: string = 'x'.repeat(500)
const PATIENCE = { timeout: 5000 }
/** How long calls may be refused: by then the leases of killed programs have expired. */
const ROOM_MS: Millis = 120_000
const PAUSE_MS: Millis = 1000
const YEAR_MS: Millis = 31_536_000_000

const CALLS: Readonly<Record<string, (troupe: Troupe, context: ProgramContext) => Promise<unknown>>> = {
  async 'set and delete a key'(troupe) {
    await troupe.map(MAP).set(NAME, LARGE, PATIENCE)
    await troupe.map(MAP).delete(NAME, PATIENCE)
  },
  async 'hold a lock'(troupe) {
    const lock = await troupe.lock(NAME, PATIENCE)
    await lock.release(PATIENCE)
  },
  async 'attach a key to a lease'(troupe) {
    const lease = await troupe.lease({ ttl: 5000, ...PATIENCE })
    await lease.set(MAP, NAME, NAME, PATIENCE)
    await lease.end(PATIENCE)
  },
  async 'have a message with an id worked off, which emits, publishes and leaves a result'(troupe) {
    const worker = troupe.queue(QUEUE).work((message, { emit, publish, result }) => {
      if (message.value !== LARGE) return
      emit(QUEUE, NAME)
      publish(TOPIC, NAME)
      result(NAME)
    })
    try {
      await troupe.queue(QUEUE).request(LARGE, { ...PATIENCE, deduplicate: { id: NAME, window: 1000 } })
    } finally {
      await worker.close()
    }
  },
  async 'have a schedule'(troupe) {
    await troupe.schedule(QUEUE, NAME, { every: YEAR_MS }, { value: NAME, ...PATIENCE })
    await troupe.schedules.remove(QUEUE, NAME, PATIENCE)
  },
  async 'read a topic in a group'(troupe, { sleep }) {
    await troupe.topic(TOPIC).publish(NAME, PATIENCE)
    const over = new AbortController()
    void sleep(PATIENCE.timeout).then(() => over.abort(new Error('nothing was read')))
    const batches = troupe.topic(TOPIC).subscribe({ group: NAME, from: 'earliest', signal: over.signal })
    for await (const batch of batches) return batch.commit(PATIENCE)
    throw new Error('the subscription ended')
  },
}

/** Makes each kind of call until it succeeds. Rejects if a kind has not succeeded within two minutes. */
export async function callAgain(troupe: Troupe, context: ProgramContext): Promise<void> {
  for (const [what, call] of Object.entries(CALLS)) {
    const deadline = context.now() + ROOM_MS
    for (let error = await failureOf(call(troupe, context)); error !== undefined; ) {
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
