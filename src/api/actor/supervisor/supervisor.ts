/** Supervisors with a fixed order of children, by the rules of Erlang/OTP. */

import { TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import type { ActorRef } from '../process/actor-ref.ts'
import { isOrderly } from '../process/exit-reason.ts'
import type { ExitSignal } from '../process/notice.ts'
import type { ActorSelf } from '../server/self.ts'
import type { ChildEntry, ChildRules } from './child.ts'
import { type RestartRules, Restarts, type StartFailure, shutDown, startChild, startError } from './restarts.ts'

/** Which children are started again when one has crashed: this one, all, or this one and those after it. */
export type Strategy = 'one-for-one' | 'one-for-all' | 'rest-for-one'
/**
 * When the normal end of significant children ends the supervisor: never, after the first such end, or after the last.
 */
export type AutoShutdown = 'never' | 'any-significant' | 'all-significant'

/** The checked options of a supervisor. */
export interface SupervisorRules extends RestartRules {
  readonly strategy: Strategy
  readonly autoShutdown: AutoShutdown
  readonly children: readonly ChildRules[]
}

/** A child, for people and tools. */
export interface ChildState {
  /** The `id` of the child in the supervisor's options. */
  readonly id: string
  /** A reference to the child; undefined while the child does not run. */
  readonly actor: ActorRef | undefined
  /** Whether the child's last start has failed and will be tried again. */
  readonly isRestarting: boolean
}

type Self = ActorSelf<Supervisor>

/** The result of a restart: whether the supervisor continues to run. */
type GoesOn = boolean

/**
 * Invariant: `children` is in the order of the definition. Children start in this order and end in the opposite one.
 */
export class Supervisor {
  readonly #self: Self
  readonly #rules: SupervisorRules
  readonly #restarts: Restarts
  #children: ChildEntry[]

  constructor(self: Self, rules: SupervisorRules) {
    this.#self = self
    this.#rules = rules
    this.#restarts = new Restarts(self, rules)
    this.#children = rules.children.map(entryOf)
  }

  /** Starts all children. If one fails, ends those that run, and throws. */
  async begin(): Promise<void> {
    const failed = await this.#startAll(this.#children)
    if (failed === undefined) return
    await this.end()
    this.#self.exit(['shutdown', ['failed-to-start', failed.child.id, failed.reason]])
  }

  async end(): Promise<void> {
    await this.#terminateAll(this.#children)
  }

  list(): readonly ChildState[] {
    return this.#children.map(({ id, actor, isRestarting }) => ({ id, actor, isRestarting }))
  }

  /** Adds a child and starts it. A child that does not start is not added. */
  async add(rules: ChildRules): Promise<ActorRef | undefined> {
    const known = this.#children.find(({ id }) => id === rules.id)
    if (known !== undefined) throw idTaken(known)
    const child = entryOf(rules)
    const failed = await this.#start(child)
    if (failed !== undefined) throw startError(child, failed)
    if (child.actor !== undefined || child.restart !== 'temporary') this.#children.push(child)
    return child.actor
  }

  /** Ends a child. The child stays in the list, unless it is temporary. */
  async terminate(id: string): Promise<void> {
    const child = this.#find(id)
    await this.#terminate(child)
    if (child.restart === 'temporary') this.#remove(child)
  }

  async restart(id: string): Promise<ActorRef | undefined> {
    const child = this.#findStopped(id)
    const failed = await this.#start(child)
    if (failed !== undefined) throw startError(child, failed)
    return child.actor
  }

  /** Removes a child that does not run from the list. */
  delete(id: string): void {
    this.#remove(this.#findStopped(id))
  }

  /** Applies the rules of a child that has ended. Ignores the end of any other process. */
  async exited({ from, reason }: ExitSignal): Promise<GoesOn> {
    const child = this.#children.find(({ actor }) => actor !== undefined && actor === from)
    if (child === undefined) return true
    child.actor = undefined
    const isOver = child.restart === 'temporary' || (child.restart === 'transient' && isOrderly(reason))
    if (!isOver) return this.#recoverAfter(this.#restarts.pauseAfterEnd(child, reason), child)
    if (child.restart === 'temporary') this.#remove(child)
    return !this.#endsWith(child)
  }

  /** Whether the end of a child with this option ends the supervisor. */
  #endsWith({ significant }: ChildRules): boolean {
    const { autoShutdown } = this.#rules
    if (!significant || autoShutdown === 'never') return false
    return autoShutdown === 'any-significant' || !this.#children.some((other) => other.significant && isUp(other))
  }

  /** Starts the child again, and others if the supervisor's strategy says so. Each attempt counts as a restart. */
  async #recover(child: ChildEntry): Promise<GoesOn> {
    if (!this.#restarts.add(child)) {
      child.isRestarting = false
      return false
    }
    const failed = await this.#restartWith(child)
    if (failed !== undefined) this.#tryAfter(this.#restarts.pauseAfterFailure(failed.child), failed.child)
    return true
  }

  /** Recovers a child that has ended. The children that restart with it end before the pause. */
  async #recoverAfter(pause: Millis, child: ChildEntry): Promise<GoesOn> {
    if (pause === 0) return this.#recover(child)
    if (this.#rules.strategy !== 'one-for-one') await this.#terminateAll(this.#children.slice(this.#firstWith(child)))
    this.#tryAfter(pause, child)
    return true
  }

  /** Lets other messages be handled before the next attempt to start the child. */
  #tryAfter(pause: Millis, child: ChildEntry): void {
    child.isRestarting = true
    child.retry?.cancel()
    child.retry = this.#self.after(pause, () => this.#tryAgain(child))
  }

  /** The position of the first child that restarts together with this one. */
  #firstWith(child: ChildEntry): number {
    return this.#rules.strategy === 'one-for-all' ? 0 : this.#children.indexOf(child)
  }

  async #tryAgain(child: ChildEntry): Promise<void> {
    if (!child.isRestarting || !this.#children.includes(child)) return
    if (!(await this.#recover(child))) this.#self.stop('shutdown')
  }

  async #restartWith(child: ChildEntry): Promise<FailedChild | undefined> {
    if (this.#rules.strategy === 'one-for-one') return this.#start(child)
    const from = this.#firstWith(child)
    const concerned = this.#children.slice(from)
    await this.#terminateAll(concerned)
    // Temporary children are not started again, so they leave the supervisor's list.
    const rest = concerned.filter((other) => other === child || other.restart !== 'temporary')
    this.#children = [...this.#children.slice(0, from), ...rest]
    return this.#startAll(rest)
  }

  async #startAll(children: readonly ChildEntry[]): Promise<FailedChild | undefined> {
    for (const child of children) {
      const failed = await this.#start(child)
      if (failed !== undefined) return failed
    }
    return undefined
  }

  async #start(child: ChildEntry): Promise<FailedChild | undefined> {
    child.isRestarting = false
    const started = await startChild(this.#self, child)
    if ('reason' in started) return { child, ...started }
    child.actor = started.actor
    if (started.actor === undefined && child.restart === 'temporary') this.#remove(child)
    return undefined
  }

  async #terminateAll(children: readonly ChildEntry[]): Promise<void> {
    for (const child of children.toReversed()) await this.#terminate(child)
  }

  async #terminate(child: ChildEntry): Promise<void> {
    const { actor, shutdown } = child
    child.isRestarting = false
    child.actor = undefined
    if (actor !== undefined) await shutDown(this.#self, actor, shutdown)
  }

  #find(id: string): ChildEntry {
    const child = this.#children.find((each) => each.id === id)
    if (child !== undefined) return child
    const known = this.#children.map((each) => each.id).join(', ') || 'none'
    throw new TroupeError('CONFLICT', `this supervisor has no child '${id}': choose one of its children (${known})`, {
      details: { state: 'not-found' },
    })
  }

  #findStopped(id: string): ChildEntry {
    const child = this.#find(id)
    if (!isUp(child)) return child
    throw new TroupeError(
      'CONFLICT',
      `child '${id}' ${child.isRestarting ? 'is restarting' : 'runs'}: terminate it first`,
      {
        details: { state: child.isRestarting ? 'restarting' : 'running' },
      },
    )
  }

  #remove(child: ChildEntry): void {
    this.#children = this.#children.filter((other) => other !== child)
  }
}

interface FailedChild extends StartFailure {
  readonly child: ChildEntry
}

function entryOf(rules: ChildRules): ChildEntry {
  return { ...rules, actor: undefined, isRestarting: false, retry: undefined }
}

function isUp({ actor, isRestarting }: ChildEntry): boolean {
  return actor !== undefined || isRestarting
}

function idTaken({ id, actor }: ChildEntry): TroupeError {
  const hint = actor === undefined ? 'restart or delete it, or' : 'terminate and delete it, or'
  return new TroupeError('CONFLICT', `this supervisor has a child '${id}' already: ${hint} choose another \`id\``, {
    details: { state: actor === undefined ? 'present' : 'running', ...(actor === undefined ? {} : { actor }) },
  })
}
