/**
 * The `emptied` workload: runs the mixed workload, then deletes everything. After that every kind of call must succeed.
 * After another deletion, the cluster must keep no more than a new one.
 */

import { defineMap } from '../../../../api/data/map/map.ts'
import { defineQueue } from '../../../../api/message/queue.ts'
import { defineTopic } from '../../../../api/message/topic.ts'
import type { Troupe } from '../../../../api/runtime/troupe.ts'
import { isTroupeError } from '../../../../base/error.ts'
import type { Millis } from '../../../../base/time.ts'
import type { Program } from '../../cluster/program.ts'
import { callAgain } from '../call-again.ts'
import type { Workload, WorkloadPorts } from '../workload.ts'
import { mixedWorkload } from './mixed.ts'
import { MAPS } from './things.ts'

/** How long the cluster rests at the end: longer than shards keep anything for clients that may return. */
const REST_MS: Millis = 4_000_000
/**
 * The time within which a shard resends messages that another shard had no room for. Such messages create their queues
 * again.
 */
const AGAIN_MS: Millis = 6000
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
      while (working > 0) await sleep(AGAIN_MS)
      while (!(await isEmpty(troupe))) await sleep(AGAIN_MS)
      await callAgain(troupe, context)
      while (!(await isEmpty(troupe))) await sleep(AGAIN_MS)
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

function ignorePassing(error: unknown): void {
  if (!isTroupeError(error, 'CONFLICT', 'TIMEOUT', 'UNREACHABLE', 'NO_QUORUM', 'OUTCOME_UNKNOWN')) throw error
}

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
