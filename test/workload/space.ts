/**
 * The `space` workload: small disks fill and stay full, by the cluster's own data or by another program, on one node, a
 * majority or all. No node may stop. Writes must go on while a majority has room. After that they must be refused, while
 * reads, restarts and deletions succeed. Then the disks must shrink without further writes, writes must succeed again,
 * and all nodes must catch up.
 */

import { defineMap } from '../../src/api/data/map/map.ts'
import { defineQueue } from '../../src/api/message/queue.ts'
import { defineTopic } from '../../src/api/message/topic.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { required } from '../../src/base/assert.ts'
import type { NodeId } from '../../src/base/identity.ts'
import type { Millis } from '../../src/base/time.ts'
import { RESERVE_NAME } from '../../src/native/engine/host/reserve.ts'
import type { SimulatedCluster } from '../../src/testing/simulation/cluster/cluster.ts'
import type { ProgramContext } from '../../src/testing/simulation/cluster/program.ts'
import type { FaultKind, Scenario } from '../../src/testing/simulation/world/scenario.ts'
import { attempt, type Workload, type WorkloadPorts } from './workload.ts'

/** The faults that happen while the disks fill. The others change the disks or the members. */
const KEPT_FAULTS: readonly FaultKind[] = ['crash', 'power', 'brownout', 'pause', 'partition', 'restart', 'direct-disk']
const MEBIBYTE = 1024 * 1024
/** The part of a disk that the data takes before another program fills the rest. */
const FIRST_PART = 1 / 4
/** The part of a disk that the files of an empty node may take, without the reserve. The reserve may take as much again. */
const EMPTY_PART = 3 / 16
/** The part of a small disk that a node reserves once it has run for a few seconds. */
const BASE_PART = 1 / 8
/** How many bytes the program writes at once. */
const BURST_BYTES = 16_000
/** Writes count as refused for good after this many refused bursts, each a second after the other. */
const REFUSALS = 4
/** How much the program writes and deletes while a node stands aside: more than any disk could hold. */
const ASIDE_ROUNDS = 8
const ROUND_BURSTS = 9
const SHRINK_MS: Millis = 60_000
/** How long a call may go on failing after the faults. */
const TIMEOUT_MS: Millis = 20_000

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
  /** The node whose disk is the only full one for a while, after all else. */
  readonly #aside: NodeId | undefined
  readonly #restarts: number
  readonly #acknowledged: number[] = []
  #written = 0

  constructor({ cluster, scenario, random }: WorkloadPorts) {
    const kinds = Object.keys(STOCKS)
    const { nodes } = cluster
    this.#cluster = cluster
    this.#diskBytes = required(scenario.diskBytes, 'the size of the disks')
    this.#kind = required(kinds[scenario.seed % kinds.length], 'a kind of data')
    const one = required(nodes[random.below(nodes.length)], 'a node')
    this.#crowded = [[], [one], nodes, nodes.filter((node) => node !== one)][random.below(4)] ?? []
    this.#aside = nodes.length >= 3 && random.below(3) === 0 ? nodes[random.below(nodes.length)] : undefined
    this.#restarts = random.below(3)
  }

  async all(troupe: Troupe, context: ProgramContext): Promise<void> {
    const stock = required(STOCKS[this.#kind], 'a kind of data')(troupe)
    const steps = [
      () => this.#fill(stock, context),
      () => this.#stayFull(troupe, stock, context),
      () => this.#empty(stock, context),
      () => this.#catchUp(context),
      () => this.#goOnWithout(troupe, stock, context),
      () => this.#catchUp(context),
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
    for (let refusals = 0; refusals < REFUSALS || !closing.aborted;) {
      const codes = await this.#burst(stock)
      const bytes = this.#acknowledged.length * stock.bytes
      if (bytes > this.#cluster.nodes.length * this.#diskBytes) return 'the disks took more than they have room for'
      const isRefused = codes.every((code) => code === 'OVERLOADED')
      refusals = isRefused ? refusals + 1 : 0
      if (!isCrowded && (isRefused || bytes > FIRST_PART * this.#diskBytes)) {
        // The nodes get a moment to adapt their reserves.
        await this.#until(sleep, () => this.#cluster.nodes.every((node) => this.#cluster.isRunning(node)))
        await sleep(3000)
        // A fault may have taken that moment from a new node, whose first reserve lasts only for a few starts.
        await this.#until(sleep, () =>
          this.#crowded.every((node) => this.#reserveOf(node) >= BASE_PART * this.#diskBytes),
        )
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
    return this.#readAll(stock, sleep)
  }

  async #readAll(stock: Stock, sleep: ProgramContext['sleep']): Promise<string | undefined> {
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
      const reserve = this.#reserveOf(node)
      return Math.max(cluster.storageOf(node).bytes - reserve, reserve) > EMPTY_PART * this.#diskBytes
    }
    if (!(await this.#until(sleep, () => !cluster.nodes.some(isLarge), SHRINK_MS))) {
      const files = (node: NodeId): string => `${node} has ${cluster.storageOf(node).sizes}`
      return `a minute after the deletion, ${cluster.nodes.filter(isLarge).map(files).join('; ')}`
    }
    for (const node of this.#crowded) cluster.storageOf(node).repair()
    const isAccepted = async (): Promise<boolean> => (await this.#burst(stock)).every((code) => code === undefined)
    return (await this.#until(sleep, isAccepted)) ? undefined : 'writes fail although the disks have room'
  }

  /** The faults have ended, so no call may fail while one disk fills and its node steps aside. */
  async #goOnWithout(troupe: Troupe, stock: Stock, { sleep }: ProgramContext): Promise<string | undefined> {
    const [cluster, node] = [this.#cluster, this.#aside]
    if (node === undefined) return
    await sleep(3000)
    cluster.storageOf(node).crowd()
    for (let round = 0; round < ASIDE_ROUNDS; round++) {
      if ((await attempt(stock.remove())).outcome !== 'ok') return `a deletion fails while only ${node} is full`
      this.#acknowledged.length = 0
      if (round === ASIDE_ROUNDS / 2) {
        cluster.crash(node)
        cluster.restart(node)
      }
      await sleep(3000)
      for (let burst = 0; burst < ROUND_BURSTS; burst++) {
        const code = (await this.#burst(stock)).find((one) => one !== undefined)
        if (code !== undefined) return `a write fails with ${code} while only ${node} is full`
        await sleep(100)
      }
    }
    if (!(await troupe.health()).isWritable) return `\`health\` denies writes while only ${node} is full`
    const problem = await this.#readAll(stock, sleep)
    cluster.storageOf(node).repair()
    return problem
  }

  async #catchUp({ sleep }: ProgramContext): Promise<string | undefined> {
    const cluster = this.#cluster
    const isWell = (node: NodeId): boolean =>
      cluster.status(node)?.members.every(({ state, isDiskFull }) => state === 'up' && isDiskFull !== true) === true
    return (await this.#until(sleep, () => cluster.nodes.every(isWell))) ? undefined : 'a node with room stays behind'
  }

  #reserveOf(node: NodeId): number {
    return this.#cluster.storageOf(node).bytesOf((name) => RESERVE_NAME.test(name))
  }

  /** Asks each second, and returns whether the answer was yes in time. */
  async #until(
    sleep: ProgramContext['sleep'],
    isSo: () => boolean | Promise<boolean>,
    timeoutMs = TIMEOUT_MS,
  ): Promise<boolean> {
    const { queue } = this.#cluster
    for (const end = queue.now() + timeoutMs; !(await isSo()); await sleep(1000)) if (queue.now() > end) return false
    return true
  }
}

/** A kind of data with which this workload fills disks. It can be added, counted and deleted. */
interface Stock {
  /** About how many bytes one `add` stores. */
  readonly bytes: number
  add(number: number): Promise<unknown>
  /** Returns the numbers of the items that are there. */
  read(): Promise<readonly number[]>
  /** Deletes all items. May be repeated after a failure. */
  remove(): Promise<unknown>
}

type Item = readonly [number: number, padding: string]

const LONG_TIMEOUT = { timeout: 10_000 }
const [SMALL, LARGE, HUGE] = [170, 1500, 6000]

interface Keyed {
  set(key: string, value: Item, options: typeof LONG_TIMEOUT): Promise<unknown>
  delete(key: string, options: typeof LONG_TIMEOUT): Promise<unknown>
  scan(): AsyncIterable<{ readonly key: string }>
}

const itemOf = (number: number, bytes: number): Item => [number, 'x'.repeat(bytes)]

function keys(map: Keyed): Stock {
  const read = async (): Promise<readonly number[]> => (await Array.fromAsync(map.scan())).map(({ key }) => Number(key))
  return {
    bytes: HUGE,
    add: (number) => map.set(`${number}`, itemOf(number, HUGE), LONG_TIMEOUT),
    read,
    remove: async () => Promise.all((await read()).map((number) => map.delete(`${number}`, LONG_TIMEOUT))),
  }
}

function cleared(map: Keyed & { clear(options: typeof LONG_TIMEOUT): Promise<unknown> }): Stock {
  return { ...keys(map), remove: () => map.clear(LONG_TIMEOUT) }
}

/** @param end how the messages end: by a purge, an acknowledgement, or as dead letters that are purged */
function messages(troupe: Troupe, bytes: number, end: 'purge' | 'acknowledge' | 'reject'): Stock {
  const queue = troupe.queue(defineQueue<Item>(`${end}-${bytes}`, { order: 'none', maxAttempts: 100 }))
  return {
    bytes,
    add: (number) => queue.send(itemOf(number, bytes), { headers: { n: `${number}` }, ...LONG_TIMEOUT }),
    read: async () => (await Array.fromAsync(queue.peek({ limit: 100_000 }))).map(({ headers }) => Number(headers.n)),
    async remove() {
      let left = end === 'purge' ? 0 : (await queue.stats(LONG_TIMEOUT)).waiting
      const settled: Promise<void>[] = []
      for await (const message of left === 0 ? [] : queue.receive({ prefetch: 100 })) {
        const done = end === 'reject' ? message.reject('unwanted', LONG_TIMEOUT) : message.acknowledge(LONG_TIMEOUT)
        done.catch(() => undefined)
        settled.push(done)
        if (--left > 0) continue
        await Promise.all(settled)
        break
      }
      if (end !== 'acknowledge') await queue.purge('all', LONG_TIMEOUT)
    },
  }
}

function records(troupe: Troupe): Stock {
  const topic = troupe.topic(defineTopic<Item>('records', { partitions: 1 }))
  return {
    bytes: HUGE,
    add: (number) => topic.publish(itemOf(number, HUGE), LONG_TIMEOUT),
    read: async () => (await topic.peek({ partition: 0, limit: 1000 })).map(({ value: [number] }) => number),
    remove: () => topic.delete(LONG_TIMEOUT),
  }
}

const STOCKS: Readonly<Record<string, (troupe: Troupe) => Stock>> = {
  'keys of a map': (troupe) => keys(troupe.map(defineMap<Item>('keys'))),
  'a whole map': (troupe) => cleared(troupe.map(defineMap<Item>('whole'))),
  'a range map': (troupe) => cleared(troupe.map(defineMap<Item>('range', { sharding: 'range' }))),
  'an eventual map': (troupe) =>
    keys(troupe.map(defineMap<Item>('eventual', { consistency: 'eventual', merge: 'last-writer-wins' }))),
  'a Paxos map': (troupe) => keys(troupe.map(defineMap<Item>('paxos', { consensus: 'paxos' }))),
  'acknowledged messages': (troupe) => messages(troupe, SMALL, 'acknowledge'),
  'dead letters': (troupe) => messages(troupe, SMALL, 'reject'),
  'large payloads': (troupe) => messages(troupe, LARGE, 'purge'),
  'a topic': (troupe) => records(troupe),
}
