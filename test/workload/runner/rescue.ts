/**
 * Loses all nodes but one in the middle of faults and moves, and checks that `troupe repair` and `troupe recover` tell the
 * truth about the node that is left: it has all old data that they do not list as lost.
 */

import { defineMap } from '../../../src/api/data/map/map.ts'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import { required } from '../../../src/base/assert.ts'
import { isTroupeError } from '../../../src/base/error.ts'
import type { NodeId } from '../../../src/base/identity.ts'
import { includesPoint, pointOf } from '../../../src/base/key/key-interval.ts'
import type { Millis } from '../../../src/base/time.ts'
import { LEAST_BYTES_PER_SECOND } from '../../../src/contract/model/moves.ts'
import { planRecovery, type Recovery } from '../../../src/native/engine/cluster/rescue/recovery-plan.ts'
import {
  examineDirectory,
  giveUpDamage,
  type LostWrites,
} from '../../../src/native/engine/cluster/rescue/repair-directory.ts'
import { Violation } from '../../../src/testing/simulation/check/ledger.ts'
import { SimulatedCluster } from '../../../src/testing/simulation/cluster/cluster.ts'
import { type Program, SimulatedPrograms } from '../../../src/testing/simulation/cluster/program.ts'
import { Nemesis } from '../../../src/testing/simulation/fault/nemesis.ts'
import { QUIET, type Scenario } from '../../../src/testing/simulation/world/scenario.ts'
import { attempt, hasSteppedClocks } from '../workload.ts'
import { runAlone } from './restoration.ts'

const hashed = defineMap<string>('hashed')
const ranged = defineMap<string>('ranged', { sharding: 'range' })
const flags = defineMap<number>('flags', { consensus: 'paxos' })
const KEYS: readonly string[] = 'abcdefghijkl'.split('')
/** Makes the keys so large that a new node needs some seconds to copy them. */
const VALUE: string = 'x'.repeat(8000)
const START_MS: Millis = 3000
/** How long the replicas take to get the old data, without faults. */
const SPREAD_MS: Millis = 1000
const LONGEST_FAULTS_MS: Millis = 6000
/** In half of the runs, a node joins at most so long before the loss. */
const JOINING_MS: Millis = 2500
const CALL = { timeout: 1000 } as const

/** The facts that programs know of the old cluster. */
interface Known {
  /** The shard of each key of the map with hashed keys. */
  readonly shards: Map<string, number>
  /** The highest revision of the register that keeps changing. */
  revision: bigint
}

interface Told {
  readonly plan: Recovery
  readonly givenUp: readonly LostWrites['shard'][]
}

/** Returns the first failure; undefined if the commands keep their promises. */
export async function checkRescue(scenario: Scenario): Promise<unknown> {
  const cluster = new SimulatedCluster({ ...scenario, nodes: Math.max(3, scenario.nodes), network: QUIET })
  const known: Known = { shards: new Map(), revision: 0n }
  try {
    cluster.start()
    await cluster.run(START_MS)
    await runAlone(cluster, writer(known))
    const survivor = await loseAllButOne(cluster, known)
    const told = cluster.failure === undefined ? await examine(cluster, survivor) : undefined
    if (told === undefined) return cluster.failure
    await cluster.recover(survivor)
    cluster.restart(survivor)
    await runAlone(cluster, judge(known, told, scenario))
  } finally {
    cluster.close()
  }
  return cluster.failure
}

function writer(known: Known): Program {
  return {
    name: 'the writer of old data',
    async run(troupe, { sleep }) {
      await troupe.cluster.changeMoves({ bytesPerSecond: LEAST_BYTES_PER_SECOND })
      for (const key of KEYS) {
        known.shards.set(key, Number((await troupe.map(hashed).set(key, VALUE)).receipt.shard))
        await troupe.map(ranged).set(key, key)
        await troupe.map(flags).set(key, 0)
      }
      await sleep(SPREAD_MS)
    },
  }
}

/** Creates a program that keeps changing a register. */
function changer(known: Known): Program {
  return {
    name: 'changer',
    async run(troupe, { random, sleep }) {
      for (;;) {
        const written = await attempt(troupe.map(flags).set('a', 1, CALL))
        if (written.outcome === 'ok') known.revision = written.value.revision
        await sleep(random.below(200))
      }
    },
  }
}

/** Creates a program that keeps splitting and merging a map. */
function mover(): Program {
  return {
    name: 'mover',
    async run(troupe, { random, sleep }) {
      for (;;) {
        const key = required(KEYS[1 + random.below(3) * 4], 'a key')
        const move =
          random.next() < 0.6 ? troupe.cluster.split(ranged, key, CALL) : troupe.cluster.merge(ranged, key, CALL)
        await attempt(move, 'CONFLICT')
        await sleep(random.below(200))
      }
    },
  }
}

/** Runs the cluster under faults, and stops all nodes at a random moment. Returns the node whose disk is left. */
async function loseAllButOne(cluster: SimulatedCluster, known: Known): Promise<NodeId> {
  const { queue, trace, coverage, roster, scenario } = cluster
  const random = cluster.fork()
  const nemesis = new Nemesis(cluster, scenario, { queue, trace, coverage, random: random.fork() })
  const programs = new SimulatedPrograms(cluster, [changer(known), mover()])
  programs.start()
  nemesis.start()
  await cluster.run(queue.now() + random.next() * LONGEST_FAULTS_MS)
  const added = random.next() < 0.5 ? roster.add() : undefined
  await cluster.run(queue.now() + random.next() * JOINING_MS)
  nemesis.stop([])
  for (const name of programs.running) programs.kill(name)
  const sites = roster.present.filter(({ stage, isReplaced }) => stage !== 'leaving' && !isReplaced)
  const survivor = added ?? required(sites[random.below(sites.length)], 'a node').id
  for (const site of roster.sites.values()) {
    cluster.crash(site.id)
    if (site.id !== survivor) site.stage = 'gone'
  }
  cluster.storageOf(survivor).repair()
  cluster.storageOf(survivor).slowDown(0)
  return survivor
}

/** Gives up damaged data, and plans the recovery. Returns undefined if the node has no data, or knows no other member. */
async function examine(cluster: SimulatedCluster, node: NodeId): Promise<Told | undefined> {
  let told: Told | undefined
  try {
    await cluster.storageOf(node).whileStopped(async (disk) => {
      const { lost, others } = await examineDirectory({ disk, salt: 1 })
      if (others.length === 0) return
      if (lost.length > 0) await giveUpDamage({ disk, salt: 1 })
      told = { plan: await planRecovery({ disk, salt: 2 }), givenUp: lost.map(({ shard }) => shard) }
    })
  } catch (error) {
    const hasNoManifest =
      isTroupeError(error, 'NOT_FOUND') || (isTroupeError(error) && error.details.file === 'charter')
    if (!hasNoManifest) throw error
  }
  return told
}

function judge(known: Known, told: Told, scenario: Scenario): Program {
  return {
    name: 'the check of the recovered node',
    async run(troupe) {
      const broken = [...(await judgeKeys(troupe, known, told))]
      let registers = 0
      for await (const _ of troupe.map(flags).scan()) registers++
      if (registers !== told.plan.registers) broken.push(`it has ${registers} registers`)
      const { revision } = await troupe.map(flags).set('a', 2)
      if (revision <= known.revision && !hasSteppedClocks(scenario))
        broken.push(`a register gets the revision ${revision} after ${known.revision}`)
      if (broken.length > 0) throw new Violation(`after the plan ${JSON.stringify(told)}, ${broken.join('; ')}`)
    },
  }
}

async function judgeKeys(troupe: Troupe, { shards }: Known, { plan, givenUp }: Told): Promise<readonly string[]> {
  const broken: string[] = []
  for (const [key, shard] of shards) {
    const isThere = (await troupe.map(hashed).get(key)) !== undefined
    const isKept = plan.kept.includes(shard) && !givenUp.includes(shard) && !givenUp.includes('all')
    const isEmpty = plan.lost.includes(shard) && !plan.partial.includes(shard)
    if (isThere ? isEmpty : isKept) broken.push(`shard ${shard} ${isThere ? 'has' : 'lacks'} the key ${key}`)
    const isListed = plan.lostKeys.some((interval) => includesPoint(interval, pointOf(ranged.name, key)))
    const isMissing = (await troupe.map(ranged).get(key)) === undefined
    if (isMissing && !isListed && givenUp.length === 0) broken.push(`the range-sharded map lacks the key ${key}`)
  }
  return broken
}
