/** Executes a program with builds of Troupe, on the memory driver and in virtual time. */

import { createTroupe } from '../../../../../src/api/runtime/open-troupe.ts'
import { SeededRandom } from '../../../../../src/base/random.ts'
import {
  defineUpdate,
  defineWorkflow,
  type RunState,
  type Troupe,
  type WorkflowRun,
} from '../../../../../src/entry/index.ts'
import type { MemoryDriver } from '../../../../../src/testing/memory/memory.ts'
import { type EntityWorld, openWorld, replacing } from '../../entity/world.ts'
import { combine, type Host, Interpreter, ignore, notBefore, type Run, show, type Trace } from './interpret.ts'
import { type Outcome, outcomeOf } from './outcome.ts'
import { HORIZON, type Program } from './program.ts'

export interface Build {
  readonly createTroupe: typeof createTroupe
  readonly defineWorkflow: typeof defineWorkflow
  /** Version 0.3.0 has no updates. */
  readonly defineUpdate?: typeof defineUpdate | undefined
}

export const TODAY: Build = { createTroupe, defineWorkflow, defineUpdate }

/** By this time, every run has ended or waits for ever. */
const END = 3 * HORIZON

/** One run of a program. Each move opens the next build, or the last one again. */
export class Execution {
  /** One trace for each time that Troupe has called the code. */
  readonly traces: Trace[] = []
  /** The state of the run each time that the next build was opened. */
  readonly states: (RunState | undefined)[] = []
  /** Rejections without a handler, other than those of calls that the code has left in a variable. */
  readonly unhandled: unknown[] = []
  readonly #kept = new WeakSet<Promise<unknown>>()
  readonly #world: EntityWorld = openWorld()
  readonly #origin = this.#world.time.wallTime()
  readonly #program: Program
  readonly #builds: readonly Build[]
  readonly #undone: string[] = []
  /** The latest trace before and after `continueAsNew`. */
  readonly #rounds: Trace[] = []
  #opened = 0

  constructor(program: Program, builds: readonly Build[]) {
    this.#program = program
    this.#builds = builds
  }

  async outcome(): Promise<Outcome> {
    const note = (error: unknown, promise: Promise<unknown>): void => {
      if (!this.#kept.has(promise)) this.unhandled.push(error)
    }
    process.on('unhandledRejection', note)
    try {
      return await this.#execute()
    } finally {
      await new Promise((resolve) => setImmediate(resolve))
      process.off('unhandledRejection', note)
    }
  }

  async #execute(): Promise<Outcome> {
    const world = this.#world
    const passUntil = (time: number): Promise<void> => world.pass(Math.max(0, time - world.time.now()))
    let { troupe, runs, update } = this.#open(true)
    await world.until(runs.start(0, { id: 'a' }))
    for (const happening of this.#withReturns()) {
      await passUntil(happening.at)
      const run = runs.run('a')
      // A run that has ended refuses signals.
      if (happening.kind === 'signal') await world.until(run.signal(happening.name, happening.value).catch(ignore))
      else if (happening.kind === 'cancel') await world.until(run.cancel())
      else if (happening.kind === 'update') void (update && run.update(update).catch(ignore))
      else {
        const state = (await world.until(run.status()))?.state
        if (!happening.downtime) this.states.push(state)
        await world.until(troupe.close())
        ;({ troupe, runs, update } = this.#open(!happening.downtime))
      }
    }
    const run = runs.run('a')
    const result = run.result().then(show, show)
    const limit = world.sleep(END - world.time.now()).then(() => 'no result')
    const end = await world.until(Promise.race([result, limit]))
    const status = await world.until(run.status())
    const trace = { lines: this.#rounds.flatMap((it) => it.lines), racing: this.#rounds.flatMap((it) => it.racing) }
    const outcome = outcomeOf(end === 'done' ? `${status?.state}` : `${status?.state}: ${end}`, trace, this.#undone)
    await world.until(troupe.close())
    return outcome
  }

  /** The happenings, with a further move at the end of each downtime. */
  #withReturns(): Program['happenings'] {
    const { happenings } = this.#program
    const returns = happenings.flatMap((each) => (each.kind === 'move' && each.downtime ? each.at + each.downtime : []))
    return [...happenings, ...returns.map((at) => ({ kind: 'move' as const, at }))].sort((a, b) => a.at - b.at)
  }

  /** @param executes false for a program that only sends signals, during a downtime */
  #open(executes: boolean) {
    if (executes) this.#opened++
    const build = this.#builds[this.#opened - 1] ?? this.#builds.at(-1) ?? TODAY
    const { time, driver } = this.#world
    const { deadline } = this.#program
    const update = build.defineUpdate?.<void, unknown>('update')
    const sleeper = build.defineWorkflow('sleeper', (run, end: number) =>
      run.sleep(notBefore(run.now(), end) - run.now()),
    )
    const host = { ...this.#host(), sleeper, update }
    const code = (run: WorkflowRun, round: number): Promise<unknown> => this.#code(host, run, round)
    const workflow = build.defineWorkflow('random', code, deadline === undefined ? {} : { timeout: deadline })
    const troupe: Troupe = build.createTroupe({
      driver: connectionTo(driver),
      clock: time,
      scheduler: time,
      random: new SeededRandom(time.now() + 1),
      workflows: executes ? [workflow, sleeper] : [],
    })
    return { troupe, runs: troupe.workflow(workflow), update }
  }

  async #code(host: Host, run: WorkflowRun, round: number): Promise<unknown> {
    const interpreter = new Interpreter(host, this.#origin)
    this.traces.push(interpreter.trace)
    this.#rounds[round] = interpreter.trace
    const { ending } = this.#program
    await interpreter.execute(run as unknown as Run, this.#program)
    if (ending === 'throw') throw new Error('the code failed')
    if (ending === 'continueAsNew' && round < 2) return run.continueAsNew(round + 1)
    // These tests ignore calls that go on after the code has ended.
    this.#rounds[round] = structuredClone(interpreter.trace)
    return 'done'
  }

  #host(): Host {
    const { time, sleep } = this.#world
    const opened = this.#opened
    return {
      listen: (promise) => promise,
      keep: (promise) => void this.#kept.add(promise),
      derive: (_, chain) => chain,
      combine,
      now: () => time.wallTime(),
      sleepUntil: (end) => sleep(end - time.wallTime()),
      undone: (step) => {
        // The steps of a program that has ended would have died with it.
        if (opened === this.#opened) this.#undone.push(step)
      },
    }
  }
}

/** A connection for one program, of any build. Its end releases what the program holds, and leaves the data. */
function connectionTo(driver: MemoryDriver): MemoryDriver {
  const ends: (() => void)[] = []
  const acquire: MemoryDriver['locks']['acquire'] = async (...given) => {
    const hold = await driver.locks.acquire(...given)
    ends.push(() => void hold.release({}))
    return hold
  }
  const join: MemoryDriver['peers']['join'] = (...given) => {
    const membership = driver.peers.join(...given)
    ends.push(() => membership.leave())
    return membership
  }
  const close = async (): Promise<void> => {
    for (const end of ends.splice(0)) end()
  }
  return { ...driver, locks: replacing(driver.locks, { acquire }), peers: { join }, close }
}
