/** The gray faults: one machine or link works badly, but nothing has crashed. */

import type { NodeId } from '../../src/base/identity.ts'
import { pick, type SeededRandom } from '../../src/base/random.ts'
import type { Millis } from '../../src/base/time.ts'
import type { Computer } from '../../src/testing/simulation/world/computer.ts'
import type { EventQueue } from '../../src/testing/simulation/world/event-queue.ts'
import type { Impairment } from '../../src/testing/simulation/world/link.ts'
import type { SimulatedNetwork } from '../../src/testing/simulation/world/network.ts'
import type { Storage } from '../../src/testing/simulation/world/storage.ts'

/** The parts of a cluster that a gray fault touches. */
export interface GrayCluster {
  readonly queue: EventQueue
  readonly network: SimulatedNetwork
  readonly nodes: readonly NodeId[]
  readonly clients: {
    impair(computer: Computer, node: NodeId, impairment: Impairment): void
    silence(computer: Computer, node: NodeId): void
  }
  storageOf(node: NodeId): Storage
  pause(node: NodeId): void
  resume(node: NodeId): void
}

export interface GrayTarget {
  readonly cluster: GrayCluster
  readonly random: SeededRandom
  readonly victim: NodeId
  /** The computers of the victim's machine: that of its engine, and those of its programs. */
  readonly machine: readonly Computer[]
  /** The computer of each program, with the node on its machine; undefined for a client. */
  readonly programs: ReadonlyMap<Computer, NodeId | undefined>
  /** When the fault ends. */
  readonly until: Millis
}

/** Begins a fault, which ends by itself. Returns its strength, for people. */
type Inject = (target: GrayTarget) => string

export type GrayFault =
  | 'slow-link'
  | 'packet-loss'
  | 'thin-link'
  | 'broken-link'
  | 'flapping-link'
  | 'silent-connections'
  | 'slow-disk'
  | 'hanging-disk'
  | 'starved-processor'

export const GRAY_FAULTS: Readonly<Record<GrayFault, Inject>> = {
  'slow-link': (target) => impairMachine(target, { lagMs: pick(target.random, [50, 200, 400]) }),
  'packet-loss': (target) => impairMachine(target, { loss: pick(target.random, [0.05, 0.3]) }),
  'thin-link': (target) => impairMachine(target, { bytesPerMs: pick(target.random, [4, 16, 125]) }),
  'broken-link': breakLink,
  'flapping-link': flap,
  'silent-connections': silence,
  'slow-disk': slowDisk,
  'hanging-disk': hangDisk,
  'starved-processor': starve,
}

/** Whether the victim itself is well, so that its programs must make progress too. */
export function sparesVictim(fault: GrayFault): boolean {
  return fault === 'broken-link' || fault === 'silent-connections'
}

/** The part of its time in which a starved processor runs. */
const RUNNING_SHARE = 0.05

/** All connections of the machine share one line, in both directions. */
function impairMachine(target: GrayTarget, impairment: Impairment): string {
  setLinks(target, { ...impairment, line: { freeAt: 0 } })
  target.cluster.queue.at(target.until, () => setLinks(target, {}))
  return JSON.stringify(impairment)
}

/** Replaces the faults of all links of the victim's machine. */
function setLinks({ cluster, victim, programs }: GrayTarget, impairment: Impairment): void {
  for (const other of cluster.nodes.filter((node) => node !== victim)) {
    cluster.network.impair(victim, other, impairment)
    cluster.network.impair(other, victim, impairment)
  }
  for (const [computer, home] of programs) {
    for (const node of cluster.nodes)
      if ((home === victim) !== (node === victim)) cluster.clients.impair(computer, node, impairment)
  }
}

function breakLink({ cluster: { network, nodes, queue }, random, victim, until }: GrayTarget): string {
  const others = nodes.filter((node) => node !== victim)
  const other = pick(random, others)
  const [out, back] = [[victim, other] as const, [other, victim] as const]
  const cuts = pick(random, [[out], [back], [out, back]])
  for (const [from, to] of cuts) {
    network.cut(from, to)
    queue.at(until, () => network.heal(from, to))
  }
  return cuts.map((cut) => cut.join(' to ')).join(' and ')
}

function flap(target: GrayTarget): string {
  const { cluster, random, until } = target
  const meanMs = pick(random, [500, 1500, 4000])
  const turn = (isCut: boolean): void => {
    const now = cluster.queue.now()
    setLinks(target, { isCut: isCut && now < until })
    if (now < until) cluster.queue.at(Math.min(until, now + meanMs * (0.5 + random.next())), () => turn(!isCut))
  }
  turn(true)
  return `about every ${meanMs} ms`
}

function silence({ cluster, random, victim, programs }: GrayTarget): string {
  const hit = random.next() < 0.5 ? [victim] : cluster.nodes
  for (const node of hit) {
    for (const other of cluster.nodes) if (other !== node) cluster.network.silence(node, other)
    for (const [computer, home] of programs) if (home !== node) cluster.clients.silence(computer, node)
  }
  return `those of ${hit.join(', ')}`
}

function slowDisk({ cluster, random, victim, until }: GrayTarget): string {
  const [storage, longestMs] = [cluster.storageOf(victim), pick(random, [100, 1000])]
  storage.slowDown(longestMs)
  cluster.queue.at(until, () => storage.slowDown(0))
  return `syncs of up to ${longestMs} ms`
}

/** A direct write blocks the engine's thread, and a sync does not. The threads of the programs go on in both cases. */
function hangDisk({ cluster, random, victim, until }: GrayTarget): string {
  if (random.next() < 0.5) {
    cluster.storageOf(victim).hangUntil(until)
    return 'in a sync'
  }
  cluster.pause(victim)
  cluster.queue.at(until, () => cluster.resume(victim))
  return 'in a direct write'
}

function starve({ cluster: { queue }, random, machine, until }: GrayTarget): string {
  const periodMs = pick(random, [100, 400, 1000])
  const wait = (): void => {
    const forMs = periodMs * (0.5 + random.next())
    for (const thread of machine.flatMap((computer) => [computer, ...computer.threads]))
      thread.spin(forMs * (1 - RUNNING_SHARE))
    if (queue.now() + forMs < until) queue.at(queue.now() + forMs, wait)
  }
  wait()
  return `it runs about every ${periodMs} ms`
}
