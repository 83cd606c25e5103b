/**
 * Wraps the code of a workflow for a simulation. The wrapper announces the points at which the program can be killed, and
 * gives the run the same random numbers, ids and keys in each round.
 */

import type {
  ChildRunOptions,
  StepContext,
  UndoContext,
  WorkflowDefinition,
  WorkflowRun,
} from '../../api/workflow/definition/workflow.ts'
import { callKey, callTitle } from '../../api/workflow/history/record.ts'
import { fingerprintOf } from '../../api/workflow/history/values.ts'
import { type Duration, millisOf } from '../../base/duration.ts'
import { type Random, SeededRandom } from '../../base/random.ts'
import type { Millis, WallMillis } from '../../base/time.ts'
import type { FakeGlobals, TestPorts } from './ports.ts'
import { never, replacing } from './program.ts'

/** How much later `Date` is for the code at each replay. It changes each part of a date, from the year to the millisecond. */
const REPLAY_LATER_MS: Millis = ((401 * 24 + 13) * 60 + 31) * 60_000 + 31_007

/** A round, as one of its programs sees it. */
export interface ProbePorts extends Pick<TestPorts, 'surround'> {
  /** The number of the program, which differs from that of all programs in the round without a kill. */
  readonly number: number
  wallTime(): WallMillis
  /** Names the present history of a run. */
  titleOf(workflow: string, id: string): string
  /** Announces a point. Returns false if the program is dead now. */
  survives(point: string): boolean
  /** Called with the promise of a step's function, for which virtual time waits. */
  works(attempt: string, working: Promise<unknown>, timeout: Millis | undefined): void
  /** Called when the code itself reads the clock or draws a random number. */
  suspects(called: string): void
}

export function probed(definition: WorkflowDefinition, ports: ProbePorts): WorkflowDefinition {
  const random = new SeededRandom(ports.number)
  const globals: FakeGlobals = {
    now: (called) => {
      ports.suspects(called)
      return ports.wallTime() + ports.number * REPLAY_LATER_MS
    },
    random: (called) => {
      ports.suspects(called)
      return random
    },
  }
  const code = (run: WorkflowRun, input: never): Promise<unknown> => {
    const probe = new Probe(run, ports.titleOf(definition.name, run.id), ports, globals)
    return ports.surround(globals, () => definition.code(probe.run as never, input))
  }
  return { ...definition, code }
}

class Probe {
  readonly run: WorkflowRun
  readonly #title: string
  readonly #ports: ProbePorts
  readonly #globals: FakeGlobals
  readonly #counts = new Map<string, number>()

  constructor(run: WorkflowRun, title: string, ports: ProbePorts, globals: FakeGlobals) {
    this.#globals = globals
    this.#title = title
    this.#ports = ports
    this.run = this.#wrap(run, new SeededRandom(seedOf(title)))
  }

  #wrap(run: WorkflowRun, random: Random): WorkflowRun {
    return replacing(run, {
      scope: (part, options) =>
        run.scope(typeof part === 'function' ? (inner) => part(this.#wrap(inner, random)) : part, options),
      race: (members) => run.race(this.#wrapMembers(members, random)),
      step: (name, work, options) => {
        const count = this.#count(`step ${name}`)
        const undo = options?.undo
        const undone = typeof undo === 'function' && {
          undo: (result: never, context: UndoContext) =>
            this.#attempt(callKey('undo', count, name), context, (own) => undo(result, own), options?.attemptTimeout),
        }
        const attempt = (context: StepContext) =>
          this.#attempt(callKey('step', count, name), context, work, options?.attemptTimeout)
        return run.step(name, typeof work === 'function' ? attempt : work, undone ? { ...options, ...undone } : options)
      },
      child: this.#naming(run.child),
      spawn: this.#naming(run.spawn),
      handle: (request: unknown, handler: unknown, options?: unknown) =>
        run.handle(request as never, this.#surrounded(handler as never), options as never),
      until: (condition, options) => run.until(this.#surrounded(condition), options),
      detach: this.#naming(run.detach),
      random: () => drawn(run.random(), random.next()),
      uuid: () => drawn(run.uuid(), uuidOf(random)),
    })
  }

  #wrapMembers<Members extends object>(members: Members, random: Random): Members {
    if (Object.prototype.toString.call(members) !== '[object Object]') return members
    const wrap = (member: unknown): unknown =>
      typeof member === 'function' ? (inner: WorkflowRun): unknown => member(this.#wrap(inner, random)) : member
    return Object.fromEntries(Object.entries(members).map(([name, member]) => [name, wrap(member)])) as Members
  }

  /** The runtime calls handlers and conditions from outside the code. */
  #surrounded<Code extends (...input: never[]) => unknown>(code: Code): Code {
    if (typeof code !== 'function') return code
    return ((...input) => this.#ports.surround(this.#globals, () => code(...input))) as Code
  }

  #count(name: string): number {
    const count = (this.#counts.get(name) ?? 0) + 1
    this.#counts.set(name, count)
    return count
  }

  /** Replaces the default id of a child, which is random. */
  #naming<Start>(start: Start): Start {
    const named = (workflow?: WorkflowDefinition, input?: unknown, options?: ChildRunOptions): unknown => {
      const name = `${workflow?.name}-${this.#count(`child ${workflow?.name}`)}`
      const id = options?.id ?? `${name}-${seedOf(this.#title).toString(36)}`
      return (start as typeof named)(workflow, input, { ...options, id })
    }
    return named as Start
  }

  async #attempt<Result, Context extends StepContext>(
    key: string,
    context: Context,
    work: (context: Context) => Result | PromiseLike<Result>,
    timeout: Duration | undefined,
  ): Promise<Result> {
    const ports = this.#ports
    const title = `${callTitle(key)} of ${this.#title}`
    if (!ports.survives(`before ${title}`)) return never()
    const random = new SeededRandom(seedOf(title) + context.attempt)
    const own = replacing(context, { idempotencyKey: `simulated/${seedOf(title).toString(36)}` } as Partial<Context>)
    const working = ports.surround({ now: () => ports.wallTime(), random: () => random }, async () => work(own))
    ports.works(`${context.attempt} ${title}`, working, timeout === undefined ? undefined : millisOf(timeout))
    await working.catch(() => {})
    return ports.survives(`between the function and the commit of ${title}`) ? working : never()
  }
}

/** The run draws a value too, because it checks that the code may do that now. */
function drawn<Value>(_random: Value, repeatable: Value): Value {
  return repeatable
}

function seedOf(text: string): number {
  return fingerprintOf(new TextEncoder().encode(text))
}

export function uuidOf(random: Random): string {
  const digit = (place: string): string => (place === 'x' ? random.below(16) : 8 + random.below(4)).toString(16)
  return 'xxxxxxxx-xxxx-4xxx-yxxx-xxxxxxxxxxxx'.replace(/[xy]/g, digit)
}
