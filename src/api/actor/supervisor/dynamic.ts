/** Supervisors for any number of children that come and go, such as one for each customer. */

import { checkIntegerOrInfinity, refuseUnknownOptions } from '../../../base/argument.ts'
import type { Duration } from '../../../base/duration.ts'
import { TroupeError } from '../../../base/error.ts'
import type { Millis } from '../../../base/time.ts'
import { ours } from '../../../call/caller-stack.ts'
import type { ActorRef } from '../process/actor-ref.ts'
import type { Spawnable } from '../process/definition.ts'
import { isOrderly } from '../process/exit-reason.ts'
import type { ExitSignal } from '../process/notice.ts'
import { referenceTo, referredTarget } from '../process/reference.ts'
import { type ActorDefinition, defineActor } from '../server/definition.ts'
import type { ActorSelf } from '../server/self.ts'
import { type Child, type ChildRules, childRules } from './child.ts'
import { Restarts, restartRules, shutDown, startChild, startError } from './restarts.ts'

/** Options of a dynamic supervisor. */
export interface DynamicSupervisorOptions {
  /**
   * How many restarts are allowed in `period`. After one more restart, the supervisor ends with its children. Default
   * 3.
   */
  readonly intensity?: number
  /** The period in which restarts are counted. Default `'5s'`. */
  readonly period?: Duration
  /** How many children the supervisor may have at once. Default: no limit. */
  readonly maxChildren?: number
  /**
   * The pause after `failures` failed restarts of a child in a row. A restart has also failed if the child ends again
   * within `period`. Default: none, as in Erlang/OTP.
   */
  readonly backOff?: (failures: number) => Duration
}

/** The calls that a dynamic supervisor answers, such as `await customers.call.start({ run: customer, input: id })`. */
export type DynamicSupervisorCalls = {
  /** Starts a child. Resolves with undefined if the child ignores its start. */
  readonly start: (self: never, child: Child) => Promise<ActorRef | undefined>
  /** Ends a child for good. */
  readonly terminate: (self: never, actor: ActorRef) => Promise<void>
  readonly children: (self: never) => readonly ActorRef[]
}

/** The definition of a dynamic supervisor, made by {@link defineDynamicSupervisor}. */
export interface DynamicSupervisorDefinition extends Spawnable<DynamicSupervisorCalls, undefined> {
  readonly kind: 'dynamic-supervisor'
}

const OPTIONS: ReadonlySet<string> = new Set(['intensity', 'period', 'maxChildren', 'backOff'])

/**
 * Defines a supervisor that begins without children, has them in no order, and forgets those that end for good. After a
 * crash, it starts only the crashed child again.
 *
 * @throws TroupeError `INVALID_ARGUMENT` for a malformed name or option
 * @example
 * const customers = await troupe.spawn(defineDynamicSupervisor('customers'))
 * const ann = await customers.call.start({ run: customer, input: 'ann', restart: 'transient' })
 */
export function defineDynamicSupervisor(
  name: string,
  options: DynamicSupervisorOptions = {},
): DynamicSupervisorDefinition {
  refuseUnknownOptions('defineDynamicSupervisor', options, OPTIONS)
  const { maxChildren = Number.POSITIVE_INFINITY } = options
  const rules = restartRules(options)
  checkIntegerOrInfinity('maxChildren', maxChildren, 0)
  const definition = defineActor(name, {
    state: (_: undefined, self: Self) => new Children(self, new Restarts(self, rules), maxChildren),
    handlers: {
      start: (self, child: Child) => self.state.add(child),
      terminate: (self, actor: ActorRef) => self.state.terminate(actor),
      children: (self) => self.state.list(),
    },
    exited: (self, signal) => self.state.exited(signal),
    terminate: (self) => self.state.end(),
    trapExits: true,
  })
  return { ...(definition as ActorDefinition<DynamicSupervisorCalls, undefined>), kind: 'dynamic-supervisor' }
}

type Self = ActorSelf<Children>

class Children {
  readonly #self: Self
  readonly #restarts: Restarts
  readonly #limit: number
  readonly #children = new Map<ActorRef, ChildRules>()
  /** The number of children whose last start has failed and will be tried again. */
  #restarting = 0

  constructor(self: Self, restarts: Restarts, limit: number) {
    this.#self = self
    this.#restarts = restarts
    this.#limit = limit
  }

  list(): readonly ActorRef[] {
    return [...this.#children.keys()]
  }

  async add(child: Child): Promise<ActorRef | undefined> {
    try {
      const rules = childRules(child)
      if (this.#children.size + this.#restarting >= this.#limit) throw this.#full()
      const started = await this.#start(rules)
      if ('reason' in started) throw startError(rules, started)
      return started.actor
    } catch (error) {
      return this.#self.reject(ours(error))
    }
  }

  async terminate(reference: ActorRef): Promise<void> {
    const target = referredTarget(reference)
    const actor = target === undefined ? reference : referenceTo(target)
    const child = this.#children.get(actor)
    if (child === undefined)
      return this.#self.reject(
        ours(
          new TroupeError(
            'CONFLICT',
            `${String(actor)} is not a child of this supervisor: pass an actor that \`children\` lists`,
            {
              details: { state: 'not-found' },
            },
          ),
        ),
      )
    this.#children.delete(actor)
    await shutDown(this.#self, actor, child.shutdown)
  }

  async exited({ from, reason }: ExitSignal): Promise<void> {
    const child = from === undefined ? undefined : this.#children.get(from)
    if (from === undefined || child === undefined) return
    this.#children.delete(from)
    if (child.restart === 'temporary' || (child.restart === 'transient' && isOrderly(reason))) return
    const pause = this.#restarts.pauseAfterEnd(child, reason)
    if (pause === 0) await this.#recover(child)
    else this.#recoverAfter(pause, child)
  }

  /** Ends all children at the same time, each within its own time limit. */
  async end(): Promise<void> {
    const ending = Array.from(this.#children, ([actor, { shutdown }]) => shutDown(this.#self, actor, shutdown))
    this.#children.clear()
    await Promise.all(ending)
  }

  async #recover(child: ChildRules): Promise<void> {
    if (!this.#restarts.add(child)) this.#self.exit('shutdown')
    if ('reason' in (await this.#start(child))) this.#recoverAfter(this.#restarts.pauseAfterFailure(child), child)
  }

  #recoverAfter(pause: Millis, child: ChildRules): void {
    this.#restarting += 1
    this.#self.after(pause, () => {
      this.#restarting -= 1
      return this.#recover(child)
    })
  }

  async #start(child: ChildRules): ReturnType<typeof startChild> {
    const started = await startChild(this.#self, child)
    if ('actor' in started && started.actor !== undefined) this.#children.set(started.actor, child)
    return started
  }

  #full(): TroupeError {
    return new TroupeError(
      'FULL',
      `this supervisor has ${this.#limit} children, which is its \`maxChildren\`: end one of them, or raise the limit`,
    )
  }
}
