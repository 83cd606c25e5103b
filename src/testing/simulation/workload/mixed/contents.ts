/** Reads everything that a program of the mixed workload has left. */

import type { Actor } from './actor.ts'
import { EVERYTHING } from './things.ts'

/** Records the contents of all maps, queues and topics, all schedules and all locks. */
export async function contentsOf(actor: Actor, tell: (what: string, found: unknown) => void): Promise<void> {
  const { troupe, patience } = actor
  const { maps, queues, topics } = EVERYTHING
  const look = async (what: string, read: () => Promise<unknown>): Promise<void> => {
    tell(what, await read().catch((error: unknown) => error))
  }
  await look('schedules', () => troupe.schedules.list(patience))
  await look('locks', () => troupe.cluster.locks(patience))
  for (const map of maps) await look(map.name, () => actor.all(troupe.map(map).scan()))
  for (const definition of queues) {
    const queue = troupe.queue(definition)
    await look(queue.name, () => queue.stats(patience))
    for (const state of ['waiting', 'delayed', 'dead'] as const) {
      await look(`${queue.name}, ${state}`, () => actor.all(queue.peek({ state })))
    }
  }
  for (const definition of topics) {
    const topic = troupe.topic(definition)
    await look(`${topic.name}, groups`, () => topic.groups(patience))
    await look(`${topic.name}, partitions`, () => topic.partitions(patience))
  }
}
