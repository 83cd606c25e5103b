/** One round of a simulated workflow: a run from its start to its end, with at most one kill. */

import { EngineClock } from '../../api/data/engine-clock.ts'
import { codecOf } from '../../api/data/values.ts'
import type { Troupe } from '../../api/runtime/troupe.ts'
import type { RunHandle } from '../../api/workflow/definition/handle.ts'
import type { WorkflowDefinition } from '../../api/workflow/definition/workflow.ts'
import { hasEnded } from '../../api/workflow/history/head.ts'
import { planCron } from '../../base/calendar/cron.ts'
import { checkedDuration, type Duration } from '../../base/duration.ts'
import { messageOf } from '../../base/error.ts'
import { SeededRandom } from '../../base/random.ts'
import type { Millis, WallMillis } from '../../base/time.ts'
import { pause } from '../../call/pause.ts'
import type { TransactionEffect } from '../../contract/contract.ts'
import { completeDriver } from '../../contract/middleware/complete.ts'
import { type MemoryDriver, memoryDriver } from '../memory/memory.ts'
import type { Computer } from '../simulation/world/computer.ts'
import { EPOCH, EventQueue } from '../simulation/world/event-queue.ts'
import type { TestPorts } from './ports.ts'
import { type ProbePorts, probed } from './probe.ts'
import { KillableProgram, TestComputer } from './program.ts'
import { Recorder } from './recorder.ts'

/** Options of `simulateWorkflow`. Its functions run once in each round. */
export interface WorkflowSimulationOptions<Result = unknown, Signals = unknown> {
  /** The other workflows that the run starts. */
  readonly workflows?: readonly WorkflowDefinition[]
  /** Runs before the start. Fill the maps that the steps read, and reset your mocks. */
  readonly prepare?: (troupe: Troupe) => unknown
  /** Runs beside the workflow: send signals, or cancel it. `sleep` lets virtual time pass. Await nothing else. */
  readonly interact?: (run: RunHandle<Result, Signals>, sleep: (duration: Duration) => Promise<void>) => unknown
  /** Runs after the end. Return what your mocks have recorded, such as the payments. No kill may change it. */
  readonly observe?: (troupe: Troupe) => unknown
}

export interface Plan extends WorkflowSimulationOptions {
  readonly workflow: WorkflowDefinition
  /** All workflows, with the one that the round starts. */
  readonly workflows: readonly WorkflowDefinition[]
  readonly input: unknown
  /** The calendar time at which each round begins. */
  readonly startAt: WallMillis
  /** The attempts whose functions have hung in a round, so that later rounds do not wait for them. */
  readonly hanging: Set<string>
}

export const RUN_ID = 'simulated'
/** Each point costs a round, so the time of a simulation grows with the square of their number. */
const MOST_POINTS = 1000
const LONGEST_YEARS = 3
const LONGEST_MS: Millis = LONGEST_YEARS * 366 * 24 * 3_600_000
/** Virtual time waits for a function for its `timeout` in real time, within these bounds. Then the function hangs. */
const SHORTEST_WAIT_MS: Millis = 1000
const LONGEST_WAIT_MS: Millis = 10_000

export class Round {
  readonly recorder: Recorder
  /** The points that the round has passed, each as the end of a sentence. */
  readonly points: string[] = []
  /** The calls of the code that differ in a replay, such as `Date.now()`. */
  readonly suspects: Set<string> = new Set()
  /** Why the round has not reached its end. */
  failure: string | undefined
  /** The text of the result of `observe`. */
  observed = ''
  readonly #plan: Plan
  readonly #ports: TestPorts
  readonly #killAt: number
  readonly #queue = new EventQueue()
  readonly #random = new SeededRandom(1)
  readonly #computer: Computer
  readonly #driver: MemoryDriver
  /** The functions that virtual time waits for. */
  readonly #working = new Set<Promise<void>>()
  #kill: () => void = () => {}

  /** @param killAt the position of the point at which the program dies; -1 for none */
  constructor(plan: Plan, ports: TestPorts, killAt: number) {
    this.#plan = plan
    this.#ports = ports
    this.#killAt = killAt
    this.#computer = this.#newComputer()
    const time = { clock: this.#computer, scheduler: this.#computer }
    this.#driver = memoryDriver({ shards: 1 }, { ...time, planCron })
    const driver = completeDriver(this.#driver)
    const engineClock = new EngineClock(time.clock, driver)
    const parts = { ...time, driver, engineClock, codec: codecOf(), random: this.#random }
    this.recorder = new Recorder(plan.workflows, parts, (value) => ports.show(value))
  }

  /** Rejects if `prepare` throws, or if the workflow refuses the input. */
  async play(): Promise<this> {
    const { workflow, input, prepare, interact, observe } = this.#plan
    const { troupe } = this.#open(this.#computer, [])
    this.#startProgram(0)
    await this.#finish('prepare', async () => prepare?.(troupe))
    await this.#finish('the start', () => troupe.workflow(workflow).start(input, { id: RUN_ID }))
    await this.#advance(0, () => false)
    const sleep = async (duration: Duration): Promise<void> => {
      const durationMs = checkedDuration('the length of a sleep', duration)
      await pause({ clock: this.#computer, scheduler: this.#computer }, durationMs)
    }
    await this.#hook('interact', async () => interact?.(troupe.workflow(workflow).run(RUN_ID), sleep))
    await this.#advance(LONGEST_MS, () => this.recorder.unfinished().length === 0)
    const head = this.recorder.runOf(workflow.name, RUN_ID)?.head
    if (head === undefined || !hasEnded(head))
      this.failure ??= `${this.#describe()}, also after ${LONGEST_YEARS} years: send signals in \`interact\`, and list children in \`workflows\``
    // The loser of a race may still be at work.
    await this.#advance(0, () => false)
    await this.#hook('observe', async () => (this.observed = this.#ports.show(await observe?.(troupe))))
    return this
  }

  #describe(): string {
    return this.recorder.unfinished().join('; ')
  }

  async #hook(name: string, work: () => Promise<unknown>): Promise<void> {
    await this.#finish(name, work).catch((error: unknown) => {
      this.failure ??= `\`${name}\` has thrown "${messageOf(error)}"`
    })
  }

  /** Lets virtual time pass until the work has ended. Only `interact` needs that, and the others get real time first. */
  async #finish(name: string, work: () => Promise<unknown>): Promise<void> {
    if (this.failure !== undefined) return
    let isOver = false
    const working = work().finally(() => {
      isOver = true
    })
    working.catch(() => {})
    if (name === 'prepare' || name === 'observe') this.#works(name, working)
    await this.#advance(LONGEST_MS, () => isOver)
    if (isOver) await working
    else this.failure ??= `\`${name}\` has not returned, and ${this.#describe() || 'no run is under way'}`
  }

  /** Runs events until the round has failed, `isDone` returns true, or no event is left within `duration`. */
  async #advance(duration: Millis, isDone: () => boolean): Promise<void> {
    const queue = this.#queue
    const end = queue.now() + duration
    for (;;) {
      await this.#ports.settled()
      if (this.failure !== undefined || isDone()) return
      if (queue.step(queue.now())) continue
      if (this.#working.size > 0) await Promise.race(this.#working)
      else if (!queue.step(end)) return
    }
  }

  #works(name: string, working: Promise<unknown>, timeout: Millis = LONGEST_WAIT_MS): void {
    const { hanging } = this.#plan
    if (hanging.has(name)) return
    const waitMs = Math.min(LONGEST_WAIT_MS, Math.max(SHORTEST_WAIT_MS, timeout))
    const wait = async (): Promise<void> => {
      if (!(await this.#ports.within(waitMs, working))) hanging.add(name)
      this.#working.delete(waiting)
    }
    const waiting = wait()
    this.#working.add(waiting)
  }

  #startProgram(number: number): void {
    const computer = this.#newComputer()
    const ports: ProbePorts = {
      number,
      surround: (globals, work) => this.#ports.surround(globals, work),
      wallTime: () => Math.floor(computer.wallTime()),
      titleOf: (workflow, id) => this.recorder.titleOf(workflow, id),
      survives: (point) => {
        if (!computer.isOff) this.#reach(point)
        return !computer.isOff
      },
      works: (name, working, timeout) => this.#works(name, working, timeout),
      suspects: (called) => void this.suspects.add(called),
    }
    const workflows = this.#plan.workflows.map((definition) => probed(definition, ports))
    const program = this.#open(computer, workflows)
    this.#kill = () => program.kill()
  }

  #reach(point: string): void {
    const position = this.points.push(point) - 1
    if (position >= MOST_POINTS)
      this.failure ??= `the run has more than ${MOST_POINTS} points for a kill, which is about 300 steps: choose a smaller input`
    if (position === this.#killAt || this.failure !== undefined) this.#kill()
    if (position === this.#killAt) this.#computer.defer(() => this.#startProgram(position + 1))
  }

  async #committed(effects: readonly TransactionEffect[]): Promise<void> {
    const point = await this.recorder.committed(effects)
    if (point !== undefined) this.#reach(point)
    for (const { head } of this.recorder.runs.values()) if (head.state === 'paused') this.failure ??= this.#describe()
  }

  #open(computer: Computer, workflows: readonly WorkflowDefinition[]): KillableProgram {
    const committed = (effects: readonly TransactionEffect[]): Promise<void> => this.#committed(effects)
    const { contexts } = this.#ports
    return new KillableProgram(
      { driver: this.#driver, computer, random: this.#random.fork(), contexts, committed },
      workflows,
    )
  }

  #newComputer(): Computer {
    const computer = new TestComputer(this.#queue, 'program')
    computer.stepWall(this.#plan.startAt - EPOCH)
    return computer
  }
}
