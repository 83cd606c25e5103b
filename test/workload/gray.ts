/**
 * Simulates one lasting gray fault, while a program on each node and a client make every kind of call. It checks safety,
 * and progress: 15 s after the fault began, the calls of each healthy program succeed, and are nearly as fast as before.
 *
 * Callers do not choose where an entity, a run or a handler executes. So such a call counts, even if the program on the
 * bad machine serves it. Actors do not move, and a holder may keep its lock. So the healthy programs call only each other's
 * actors, and share their lock only with each other.
 */

import { required } from '../../src/base/assert.ts'
import type { NodeId } from '../../src/base/identity.ts'
import { pick, SeededRandom } from '../../src/base/random.ts'
import type { Millis } from '../../src/base/time.ts'
import { describeFailure, Violation } from '../../src/testing/simulation/check/ledger.ts'
import { SimulatedCluster } from '../../src/testing/simulation/cluster/cluster.ts'
import { Computer } from '../../src/testing/simulation/world/computer.ts'
import { drawScenario, QUIET, type Scenario } from '../../src/testing/simulation/world/scenario.ts'
import { withoutStacks } from '../../src/testing/simulation/world/stacks.ts'
import { CallLedger, CallMaker } from './every-call.ts'
import { GRAY_FAULTS, type GrayFault, sparesVictim } from './gray-faults.ts'
import { judgeProgress } from './progress.ts'
import type { WorkloadResult } from './runner/simulate-workload.ts'

/** A time in which the programs take turns with a number of rounds. A round has one call of each kind. */
interface Phase {
  readonly forMs: Millis
  readonly rounds: number
}

/** The first calls of a program take longer. */
const WARMING: Phase = { forMs: 600, rounds: 6 }
const USUAL: Phase = { forMs: 1200, rounds: 6 }
const RECOVERY: Phase = { forMs: 15_000, rounds: 12 }
const JUDGED: Phase = { forMs: 8000, rounds: 18 }
/** How long the fault lasts after the last call has begun. */
const ANSWER_MS: Millis = 5000
const LIVENESS_MS: Millis = 60_000
/** The sizes of payloads and their pieces, as in production. */
const SIZES = { whole: 2 ** 20, piece: 2 ** 20 }

export interface GrayResult extends WorkloadResult {
  readonly fault: GrayFault
}

/** The seeds take turns with the faults, and then with three and five nodes. */
export function grayCaseOf(seed: number): { readonly fault: GrayFault; readonly nodes: number } {
  const faults = Object.keys(GRAY_FAULTS) as GrayFault[]
  const fault = required(faults[seed % faults.length], 'a fault')
  return { fault, nodes: Math.floor(seed / faults.length) % 2 === 0 ? 3 : 5 }
}

export function simulateGray(seed: number, print?: (line: string) => void): Promise<GrayResult> {
  return withoutStacks(async () => {
    const { fault, nodes } = grayCaseOf(seed)
    const random = new SeededRandom(seed)
    const scenario = scenarioOf(seed, nodes, random)
    const cluster = new SimulatedCluster(scenario, print)
    const run = new GrayRun(cluster, fault, random)
    try {
      await run.simulate()
    } finally {
      cluster.close()
    }
    const { queue, trace, coverage } = cluster
    const failure = describeFailure(cluster.failure)
    const counts = { virtualMs: queue.now(), events: queue.steps, faults: 1, coverage: coverage.counts() }
    const verdict = { ok: failure === undefined, failure: failure && `${run.story}: ${failure}` }
    return { ...verdict, ...counts, fault, scenario, traceHash: trace.hash, history: run.ledger.calls }
  })
}

/** In a quarter of the seeds, all nodes lead shards, as under heavy load. */
function scenarioOf(seed: number, nodes: number, random: SeededRandom): Scenario {
  const drawn = drawScenario(seed, { nodes, shards: 2, faults: [] }, random.fork())
  const leastMs = pick(random, [0.3, 1, 3])
  return {
    ...drawn,
    network: { ...QUIET, delayMs: [leastMs, 1.3 * leastMs] },
    syncMs: [0.5, 1],
    segmentBytes: 256 * 1024,
    logBytes: 4 * 2 ** 20,
    appendBytes: 2 ** 20,
    loadMs: random.next() < 0.25 ? Infinity : undefined,
  }
}

class GrayRun {
  readonly ledger = new CallLedger()
  /** Describes the fault, for people. */
  story = 'before the fault'
  readonly #cluster: SimulatedCluster
  readonly #fault: GrayFault
  readonly #random: SeededRandom
  #callers: readonly CallMaker[] = []

  constructor(cluster: SimulatedCluster, fault: GrayFault, random: SeededRandom) {
    this.#cluster = cluster
    this.#fault = fault
    this.#random = random
  }

  async simulate(): Promise<void> {
    const [cluster, ledger] = [this.#cluster, this.ledger]
    const { nodes, queue } = cluster
    cluster.balance = undefined
    cluster.settings = { windowBytes: undefined }
    cluster.leavesOwnNodes = true
    cluster.start()
    await cluster.run(2000)
    this.#callers = [...nodes.map((node) => this.#open(`on-${node}`, [node])), this.#open('client', nodes)]
    await this.#all((caller) => caller.listen())
    await cluster.run(queue.now() + 2000)
    const victim = (this.#random.next() < 0.5 ? cluster.leader() : undefined) ?? pick(this.#random, nodes)
    const beside = required(this.#callers[nodes.indexOf(victim)], 'the program of the victim')
    const healthy = this.#callers.filter((each) => each !== beside || sparesVictim(this.#fault)).map(({ name }) => name)
    for (const caller of this.#callers) caller.partners = healthy.includes(caller.name) ? healthy : [caller.name]
    await this.#call(WARMING)
    const usual = await this.#call(USUAL)
    await cluster.run(queue.now() + 1000, () => usual.every(({ ended }) => ended !== undefined))
    const until = this.#inject(victim, beside.computer)
    await this.#call(RECOVERY)
    const first = ledger.calls.length
    await this.#call(JUDGED)
    await cluster.run(until)
    const judged = ledger.calls.slice(first).filter(({ program }) => healthy.includes(program))
    await this.#audit()
    this.#demand(judgeProgress(usual, judged, until))
  }

  #open(name: string, seeds: readonly NodeId[]): CallMaker {
    const computer = new Computer(this.#cluster.queue, name)
    const driver = this.#cluster.connect(computer, seeds, SIZES)
    return new CallMaker({ computer, driver, random: this.#random.fork(), ledger: this.ledger })
  }

  /** Begins the fault, and returns when it ends. */
  #inject(victim: NodeId, beside: Computer): Millis {
    const cluster = this.#cluster
    const now = cluster.queue.now()
    const until = now + RECOVERY.forMs + JUDGED.forMs + ANSWER_MS
    const machine = [cluster.roster.site(victim).computer, beside]
    const groups = cluster.status(victim)?.groups ?? []
    const led = `${groups.filter(({ leader }) => leader === victim).length} of ${groups.length}`
    const programs = new Map(this.#callers.map(({ computer }, at) => [computer, cluster.nodes[at]]))
    const target = { cluster, random: this.#random.fork(), victim, machine, programs, until }
    const strength = GRAY_FAULTS[this.#fault](target)
    this.story = `${this.#fault} (${strength}) from ${Math.round(now)} ms on ${victim}, which led ${led} groups`
    cluster.trace.record(this.story)
    return until
  }

  /** Lets a phase pass, and returns the calls that began in it. */
  async #call({ forMs, rounds }: Phase): Promise<CallLedger['calls']> {
    const [now, first] = [this.#cluster.queue.now(), this.ledger.calls.length]
    for (let round = 0; round < rounds; round++) {
      const caller = required(this.#callers[round % this.#callers.length], 'a program')
      caller.computer.atTrue(now + ((round + this.#random.next()) * forMs) / rounds, () => caller.round())
    }
    await this.#cluster.run(now + forMs)
    return this.ledger.calls.slice(first)
  }

  async #audit(): Promise<void> {
    const cluster = this.#cluster
    const { calls, owed, faults } = this.ledger
    const end = cluster.queue.now() + LIVENESS_MS
    const open = (): string[] => calls.flatMap((call) => (call.ended ? [] : `${call.kind} of ${call.program}`))
    while (cluster.failure === undefined && cluster.queue.now() < end && open().length > 0)
      await cluster.run(cluster.queue.now() + 500)
    this.#demand([...owed].map((value) => `'${value}' never arrives`))
    this.#demand(open().map((call) => `a ${call} never ends`))
    await this.#all((caller) => caller.audit())
    this.#demand(faults)
    cluster.checkDigests()
  }

  /** Runs a task in each program, and waits for all. */
  async #all(task: (caller: CallMaker) => Promise<void>): Promise<void> {
    const cluster = this.#cluster
    let left = this.#callers.length
    const fail = (error: unknown): void => {
      cluster.failure ??= error
    }
    for (const caller of this.#callers) caller.computer.defer(() => void task(caller).then(() => left--, fail))
    await cluster.run(cluster.queue.now() + LIVENESS_MS, () => left === 0)
    if (left > 0) this.#demand(['the calls of a program never end'])
  }

  #demand(faults: readonly string[]): void {
    if (faults.length > 0) this.#cluster.failure ??= new Violation(faults.join('; '))
  }
}
