/** The programs that execute random workflows on the memory driver, and their faults. */

import { NO_CONTEXTS } from '../../../src/api/entity/run/context.ts'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import type { RunHandle } from '../../../src/api/workflow/definition/handle.ts'
import type { WorkflowDefinition } from '../../../src/api/workflow/definition/workflow.ts'
import { planCron } from '../../../src/base/calendar/cron.ts'
import { TroupeError } from '../../../src/base/error.ts'
import { pick, type SeededRandom } from '../../../src/base/random.ts'
import type { Millis } from '../../../src/base/time.ts'
import { pause } from '../../../src/call/pause.ts'
import { UNKNOWABLE_OPERATION } from '../../../src/contract/convention/known-outcome.ts'
import { type MemoryDriver, memoryDriver } from '../../../src/testing/memory/memory.ts'
import { describeFailure } from '../../../src/testing/simulation/check/ledger.ts'
import { Computer } from '../../../src/testing/simulation/world/computer.ts'
import { EventQueue } from '../../../src/testing/simulation/world/event-queue.ts'
import { Trace } from '../../../src/testing/simulation/world/trace.ts'
import { KillableProgram, replacing } from '../../../src/testing/workflow/program.ts'
import { type CodePorts, EFFECTS, Interpreter } from './interpreter.ts'
import { Ledger } from './ledger.ts'
import { type Part, Plans, type WorkflowName } from './plan.ts'

/** The faults that strike at one moment. `slow` and `lost` concern all commits. */
const STRIKES = ['kill', 'stop', 'join', 'outage', 'deploy'] as const
export const RUN_FAULTS: readonly string[] = [...STRIKES, 'slow', 'lost']

export interface RunScenario {
  readonly seed: number
  readonly shards: number
  readonly faults: readonly string[]
}

export type Address = Parameters<CodePorts['reached']>[1]

export class World implements CodePorts {
  readonly queue: EventQueue = new EventQueue()
  readonly added: Set<Part> = new Set()
  readonly ledger: Ledger
  readonly plans: Plans
  /** A program that executes no workflow, and never dies. */
  readonly client: Troupe
  readonly workflows: Interpreter['workflows']
  faults = 0
  onEnd: (run: Address) => void = () => {}
  readonly #scenario: RunScenario
  readonly #random: SeededRandom
  readonly #driver: MemoryDriver
  readonly #programs = new Map<Computer, KillableProgram>()
  readonly #leaving = new Set<Computer>()
  #started = 0
  #version = 1
  /** The next program that reaches this point dies. */
  #trap: string | undefined

  constructor(scenario: RunScenario, random: SeededRandom, print?: (line: string) => void) {
    const { queue } = this
    this.#scenario = scenario
    this.#random = random
    this.ledger = new Ledger(new Trace(queue, print))
    this.plans = new Plans(random.fork())
    this.#driver = this.#disturbed(memoryDriver(scenario, { clock: queue, scheduler: queue, planCron }))
    const computer = new Computer(queue, 'client')
    this.client = this.#open(computer, []).troupe
    this.workflows = new Interpreter(this, computer, 1).workflows
  }

  sleep(ms: Millis): Promise<void> {
    return pause({ clock: this.queue, scheduler: this.queue }, ms)
  }

  /** Lets work go on in the background. Its error fails the seed. */
  spawn(work: Promise<unknown>): void {
    work.catch((error: unknown) => this.ledger.broken.push(String(describeFailure(error))))
  }

  handleOf({ workflow, id }: Address): RunHandle<unknown, Record<string, string>> {
    return this.client.workflow(this.workflows[workflow as WorkflowName]).run(id)
  }

  touch(key: string): Promise<unknown> {
    return this.client.map(EFFECTS).set(key, this.queue.steps)
  }

  reached(edge: 'begin' | 'end', run: Address, computer: Computer): void {
    this.#pass(edge, computer)
    if (edge === 'end') this.onEnd(run)
  }

  /** Starts a program, and returns its name. */
  join(): string {
    const computer = new Computer(this.queue, `program-${++this.#started}`)
    const { plain, timed } = new Interpreter(this, computer, this.#version).workflows
    this.#programs.set(computer, this.#open(computer, [plain, timed]))
    this.#changed(`${computer.name} starts with version ${this.#version}`)
    return computer.name
  }

  /** Stops the oldest programs in an orderly way. */
  stop(count: number): void {
    const serving = [...this.#programs].filter(([computer]) => !this.#leaving.has(computer))
    for (const [computer, { troupe }] of serving.slice(0, count)) {
      this.#leaving.add(computer)
      this.#changed(`${computer.name} drains`)
      this.spawn(troupe.drain().then(() => this.#kill(computer)))
    }
  }

  async strike(until: Millis): Promise<void> {
    const random = this.#random
    const strikes = STRIKES.filter((fault) => this.#scenario.faults.includes(fault))
    while (strikes.length > 0 && this.queue.now() < until) {
      await this.sleep(500 + random.below(12_000))
      const fault = pick(random, strikes)
      this.faults++
      if (fault === 'kill') this.#trap = pick(random, ['commit', 'commit', 'begin', 'end'])
      if (fault === 'deploy') this.#version++
      if (fault === 'stop' || fault === 'deploy') this.stop(fault === 'stop' ? 1 : this.#serving)
      if (fault === 'outage') await this.#outage()
      if (this.#serving < (fault === 'join' ? 3 : 1)) this.join()
    }
  }

  get #serving(): number {
    return this.#programs.size - this.#leaving.size
  }

  /** Kills all programs. The next code may have a step before each sleep that is under way, as the guide allows. */
  async #outage(): Promise<void> {
    for (const computer of this.#programs.keys()) this.#kill(computer)
    const killedAt = this.queue.wallTime()
    await this.sleep(pick(this.#random, [1000, 5000, 15_000]))
    if (!this.#scenario.faults.includes('deploy')) return
    const waits = [...this.ledger.runs.values()].flatMap((notes) => [...notes.waits.values()])
    for await (const run of this.client.workflows.list({ state: 'waiting' })) {
      const notes = this.ledger.of(run.id)
      for (const { part, deadlines } of notes.waits.values()) {
        const isAsleep = part.kind === 'sleep' && !notes.outcomes.has(part) && Math.min(...deadlines) > killedAt
        if (isAsleep && part.isAlone && waits.filter((wait) => wait.part === part).length === 1) this.added.add(part)
      }
    }
  }

  #pass(point: string, computer: Computer): void {
    if (point !== this.#trap || !this.#programs.has(computer)) return
    this.#trap = undefined
    this.#kill(computer)
    if (this.#serving === 0) this.join()
  }

  #kill(computer: Computer): void {
    this.#programs.get(computer)?.kill()
    this.#leaving.delete(computer)
    if (this.#programs.delete(computer)) this.#changed(`${computer.name} ends`)
    for (const { attempts } of this.ledger.runs.values())
      for (const attempt of attempts) if (attempt.program === computer.name) attempt.ended ??= this.queue.wallTime()
  }

  #changed(what: string): void {
    this.ledger.trace.record(what)
    this.ledger.changes.push({ at: this.queue.wallTime(), programs: this.#serving })
  }

  #open(computer: Computer, workflows: readonly WorkflowDefinition[]): KillableProgram {
    const committed = async (): Promise<void> => this.#pass('commit', computer)
    const random = this.#random.fork()
    return new KillableProgram({ driver: this.#driver, computer, random, contexts: NO_CONTEXTS, committed }, workflows)
  }

  #disturbed(driver: MemoryDriver): MemoryDriver {
    const { faults } = this.#scenario
    const random = this.#random.fork()
    const travel = (): Promise<void> => this.sleep(faults.includes('slow') ? pick(random, [1, 5, 20, 120]) : 1)
    const transactions = replacing(driver.transactions, {
      commit: async (...given) => {
        await travel()
        const written = await driver.transactions.commit(...given)
        if (faults.includes('slow')) await travel()
        if (!faults.includes('lost') || random.below(20) > 0) return written
        this.faults++
        this.ledger.trace.record(`the answer to a commit of ${JSON.stringify(given[0])} is lost`)
        throw new TroupeError('OUTCOME_UNKNOWN', 'the answer is lost', {
          details: { operationId: UNKNOWABLE_OPERATION },
        })
      },
    })
    return { ...driver, transactions, close: async () => {} }
  }
}
