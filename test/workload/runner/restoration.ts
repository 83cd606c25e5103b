/** Restores a backup into a new cluster, and checks its data: at once, and after the loss of all nodes but one. */

import { required } from '../../../src/base/assert.ts'
import type { NodeId } from '../../../src/base/identity.ts'
import type { Millis } from '../../../src/base/time.ts'
import { Violation } from '../../../src/testing/simulation/check/ledger.ts'
import { SimulatedCluster } from '../../../src/testing/simulation/cluster/cluster.ts'
import { type Program, SimulatedPrograms } from '../../../src/testing/simulation/cluster/program.ts'
import { QUIET, type Scenario } from '../../../src/testing/simulation/world/scenario.ts'
import { attempt, type Restored, type SavedBackup } from '../workload.ts'

const START_MS: Millis = 3000
/** One node crashes within this time after the restoration begins. The restoration usually takes longer. */
const CRASH_MS: Millis = 100
/** How long the check waits for restored shards to deliver the messages in their outboxes. */
const DELIVERY_MS: Millis = 5000
const LONGEST_MS: Millis = 120_000

/**
 * Returns the first failure; undefined if the backup keeps its promises.
 *
 * @param laterMs how long the old cluster has run. The clocks of the new one begin after that.
 */
export async function checkRestoration(scenario: Scenario, backup: SavedBackup, laterMs: Millis): Promise<unknown> {
  const cluster = new SimulatedCluster({ ...scenario, nodes: 3, faults: [], network: QUIET })
  const { queue, nodes } = cluster
  const random = cluster.fork()
  const victim = required(nodes[random.below(nodes.length)], 'a node')
  try {
    cluster.onNode = { started: (node) => cluster.stepClock(node, laterMs), stopped() {} }
    cluster.start()
    await cluster.run(START_MS)
    queue.at(START_MS + random.next() * CRASH_MS, () => {
      cluster.crash(victim)
      cluster.restart(victim)
    })
    await runAlone(cluster, restorer(backup))
    await runAlone(cluster, judge('restored cluster', backup))
    cluster.checkDigests()
    if (cluster.failure === undefined) await recoverAlone(cluster, victim)
    await runAlone(cluster, judge('recovered node', backup))
  } finally {
    cluster.close()
  }
  return cluster.failure
}

async function recoverAlone(cluster: SimulatedCluster, survivor: NodeId): Promise<void> {
  for (const node of cluster.nodes) cluster.crash(node)
  await cluster.recover(survivor)
  cluster.restart(survivor)
}

/** Runs a program until it returns. */
export async function runAlone(cluster: SimulatedCluster, program: Program): Promise<void> {
  const programs = new SimulatedPrograms(cluster, [program])
  programs.start()
  await cluster.run(cluster.queue.now() + LONGEST_MS, () => programs.running.length === 0)
  if (programs.running.length > 0) cluster.failure ??= new Violation(`${program.name} did not return`)
}

function restorer({ bytes }: SavedBackup): Program {
  async function* read(): AsyncGenerator<Uint8Array> {
    yield* bytes
  }
  return {
    name: 'the restoration',
    async run(_, { driver, sleep }) {
      while ((await attempt(driver.backups.restore(read), 'VERSION_SKEW')).outcome !== 'ok') await sleep(CRASH_MS)
    },
  }
}

function judge(subject: Restored, backup: SavedBackup): Program {
  return {
    name: `the check of the ${subject}`,
    async run(troupe, { sleep }) {
      await sleep(DELIVERY_MS)
      const broken = await backup.judge(troupe, subject)
      if (broken.length > 0) throw new Violation(`in the ${subject}, ${broken.join('; ')}`)
    },
  }
}
