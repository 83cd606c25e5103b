/**
 * The `space` workload: small disks fill and stay full, by the cluster's own data or by another program, on one node or on
 * all. No node may stop. Writes must be refused, while reads, restarts and deletions succeed. Then the disks must shrink
 * without further writes, and writes must succeed again.
 */

import type { Troupe } from '../../../api/runtime/troupe.ts'
import { required } from '../../../base/assert.ts'
import type { NodeId } from '../../../base/identity.ts'
import type { Millis } from '../../../base/time.ts'
import { RESERVE_NAME } from '../../../native/engine/host/reserve.ts'
import type { SimulatedCluster } from '../cluster/cluster.ts'
import type { ProgramContext } from '../cluster/program.ts'
import type { FaultKind, Scenario } from '../world/scenario.ts'
import { attempt } from './attempt.ts'
import { STOCKS, type Stock } from './stock.ts'
import type { Workload, WorkloadPorts } from './workload.ts'

/** The faults that happen while the disks fill. The others change the disks or the members. */
const KEPT_FAULTS: readonly FaultKind[] = ['crash', 'power', 'brownout', 'pause', 'partition', 'restart', 'direct-disk']
const MEBIBYTE = 1024 * 1024
/** The part of a disk that the data takes before another program fills the rest. */
const FIRST_PART = 1 / 4
/** The part of a disk that the files of an empty node may take, without the reserve. The reserve may take as much again. */
const EMPTY_PART = 3 / 16
/** How many bytes the program writes at once. */
const BURST_BYTES = 16_000
/** Writes count as refused for good after this many refused bursts, each a second after the other. */
const REFUSALS = 4
const SHRINK_MS: Millis = 60_000
/** How long a call may go on failing after the faults. */
const PATIENCE_MS: Millis = 20_000

/** Gives a scenario small disks with reserves. */
export function withSmallDisks(scenario: Scenario): Scenario {
  const { limits: _, faults, ...rest } = scenario
  return { ...rest, diskBytes: MEBIBYTE, faults: faults.filter((fault) => KEPT_FAULTS.includes(fault)) }
}

export function spaceWorkload(ports: WorkloadPorts): Workload {
  const run = new SpaceRun(ports)
  return {
    programs: [{ name: 'filler', isSpared: true, run: (troupe, context) => run.all(troupe, context) }],
    needsAll: true,
    isDone: () => run.isDone,
    judge: () => run.broken,
    history: run.history,
  }
}

class SpaceRun {
  readonly broken: string[] = []
  readonly history: object[] = []
  isDone = false
  readonly #cluster: SimulatedCluster
  readonly #diskBytes: number
  readonly #kind: string
  /** The nodes whose disks another program fills. */
  readonly #crowded: readonly NodeId[]
  readonly #restarts: number
  readonly #acknowledged: number[] = []
  #written = 0

  constructor({ cluster, scenario, random }: WorkloadPorts) {
    const kinds = Object.keys(STOCKS)
    const { nodes } = cluster
    this.#cluster = cluster
    this.#diskBytes = required(scenario.diskBytes, 'the size of the disks')
    this.#kind = required(kinds[scenario.seed % kinds.length], 'a kind of data')
    // Only three nodes have each shard, so one full disk among more need not stop all writes.
    const one = nodes.length > 3 ? nodes : nodes.slice(random.below(nodes.length)).slice(0, 1)
    this.#crowded = [[], one, nodes][random.below(3)] ?? []
    this.#restarts = random.below(3)
  }

  async all(troupe: Troupe, context: ProgramContext): Promise<void> {
    const stock = required(STOCKS[this.#kind], 'a kind of data')(troupe)
    const steps = [
      () => this.#fill(stock, context),
      () => this.#stayFull(troupe, stock, context),
      () => this.#empty(stock, context),
    ]
    for (const step of steps) {
      const problem = await step()
      this.history.push({ kind: this.#kind, crowded: this.#crowded, written: this.#written, at: context.now() })
      if (problem === undefined) continue
      this.broken.push(`${this.#kind}, with ${this.#crowded.length} disks filled by another program: ${problem}`)
      break
    }
    this.isDone = true
  }

  async #fill(stock: Stock, { sleep, closing }: ProgramContext): Promise<string | undefined> {
    let isCrowded = this.#crowded.length === 0
    for (let refusals = 0; refusals < REFUSALS || !closing.aborted; ) {
      const codes = await this.#burst(stock)
      const bytes = this.#acknowledged.length * stock.bytes
      if (bytes > this.#cluster.nodes.length * this.#diskBytes) return 'the disks took more than they have room for'
      const isRefused = codes.every((code) => code === 'OVERLOADED')
      refusals = isRefused ? refusals + 1 : 0
      if (!isCrowded && (isRefused || bytes > FIRST_PART * this.#diskBytes)) {
        // The nodes get a moment to adapt their reserves.
        await this.#until(sleep, () => this.#cluster.nodes.every((node) => this.#cluster.isRunning(node)))
        await sleep(3000)
        for (const node of this.#crowded) this.#cluster.storageOf(node).crowd()
        isCrowded = true
      }
      await sleep(codes.includes(undefined) ? 20 : 1000)
    }
    this.#cluster.coverage.reached('writes-lacked-room')
    return
  }

  /** Adds some items at once, and returns the code with which each has failed. */
  #burst(stock: Stock): Promise<readonly (string | undefined)[]> {
    const add = async (): Promise<string | undefined> => {
      const number = this.#written++
      const result = await attempt(stock.add(number))
      if (result.outcome !== 'ok') return result.code
      this.#acknowledged.push(number)
      return
    }
    return Promise.all(Array.from({ length: Math.ceil(BURST_BYTES / stock.bytes) }, add))
  }

  async #stayFull(troupe: Troupe, stock: Stock, { sleep }: ProgramContext): Promise<string | undefined> {
    const cluster = this.#cluster
    for (let left = this.#restarts; left > 0; left--) {
      for (const node of cluster.nodes) cluster.crash(node)
      for (const node of cluster.nodes) cluster.restart(node)
      await sleep(3000)
    }
    const isTold = async (): Promise<boolean> =>
      (await troupe.health()).reasons.some((reason) => reason.startsWith('DISK_FULL')) ||
      (await this.#burst(stock)).includes(undefined)
    if (!(await this.#until(sleep, isTold))) return 'writes fail, but `health` does not say that a disk is full'
    const isWhole = async (): Promise<boolean> => {
      const read = await attempt(stock.read())
      const found = new Set(read.outcome === 'ok' ? read.value : [])
      return this.#acknowledged.every((number) => found.has(number))
    }
    return (await this.#until(sleep, isWhole)) ? undefined : 'acknowledged items cannot be read'
  }

  async #empty(stock: Stock, { sleep }: ProgramContext): Promise<string | undefined> {
    const cluster = this.#cluster
    const isRemoved = async (): Promise<boolean> => (await attempt(stock.remove())).outcome === 'ok'
    if (!(await this.#until(sleep, isRemoved))) return 'the items cannot be deleted'
    const isLarge = (node: NodeId): boolean => {
      const storage = cluster.storageOf(node)
      const reserve = storage.bytesOf((name) => RESERVE_NAME.test(name))
      return Math.max(storage.bytes - reserve, reserve) > EMPTY_PART * this.#diskBytes
    }
    if (!(await this.#until(sleep, () => !cluster.nodes.some(isLarge), SHRINK_MS))) {
      const files = (node: NodeId): string => `${node} has ${cluster.storageOf(node).sizes}`
      return `a minute after the deletion, ${cluster.nodes.filter(isLarge).map(files).join('; ')}`
    }
    for (const node of this.#crowded) cluster.mendDisk(node)
    const isAccepted = async (): Promise<boolean> => (await this.#burst(stock)).every((code) => code === undefined)
    return (await this.#until(sleep, isAccepted)) ? undefined : 'writes fail although the disks have room'
  }

  /** Asks each second, and returns whether the answer was yes in time. */
  async #until(
    sleep: ProgramContext['sleep'],
    isSo: () => boolean | Promise<boolean>,
    patienceMs = PATIENCE_MS,
  ): Promise<boolean> {
    const { queue } = this.#cluster
    for (const end = queue.now() + patienceMs; !(await isSo()); await sleep(1000)) if (queue.now() > end) return false
    return true
  }
}
