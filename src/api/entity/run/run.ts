/** One run of a handler: its `self`, which collects all changes until the handler returns. */

import { badArgument, invalidArgument, refuseUnknownOptions, unknownName } from '../../../base/argument.ts'
import { checkedCron } from '../../../base/calendar/cron.ts'
import { checkedDuration, type Duration } from '../../../base/duration.ts'
import { TroupeError } from '../../../base/error.ts'
import { type Random, randomId } from '../../../base/random.ts'
import type { Millis, WallMillis } from '../../../base/time.ts'
import type { ExpiryOptions, TransactionEffect } from '../../../contract/contract.ts'
import { NO_OPTIONS } from '../../data/call.ts'
import { checkDate } from '../../data/date.ts'
import type { EngineClock } from '../../data/engine-clock.ts'
import type { MapDefinition } from '../../data/map/map.ts'
import { EffectBuffer, type EffectParts, idempotencyKeyOf } from '../../message/effects.ts'
import type { MessageParts } from '../../message/parts.ts'
import type { QueueDefinition, SendOptions } from '../../message/queue.ts'
import type { SignalCall } from '../../message/signal-run.ts'
import type { PublishOptions, TopicDefinition } from '../../message/topic.ts'
import type { EntityDefinition, EntityHandle, EntityHandlers, EntitySelf, TimerOptions } from '../definition/entity.ts'
import { argumentsFor } from '../state/copy.ts'
import { failedName, firingName, isOwnTimer, type StoredTimer } from '../state/record.ts'
import type { AsyncContexts } from './context.ts'
import type { DueTimer, Request } from './request.ts'
import { type FormerState, type NextState, RunState } from './run-state.ts'
import { Steps } from './steps.ts'

const TIMER_OPTIONS: ReadonlySet<string> = new Set(['delay', 'at', 'cron', 'timeZone', 'handler', 'input'])
/** How many messages of timers a deletion removes: half of the effects that one transaction can have. */
const MOST_CLEARED = 512
const TIMER_NAME = /^[^\0]{1,128}$/

export const NO_EFFECTS: readonly TransactionEffect[] = Object.freeze([])

export interface RunParts
  extends EffectParts,
    Pick<MessageParts, 'activity' | 'handlers' | 'tracer' | 'log' | 'untraced' | 'solitude' | 'around'> {
  readonly contexts: AsyncContexts
  readonly engineClock: EngineClock
  readonly random: Random
  /** For each handler that has returned in this program: whether it has never returned a promise or called an entity. */
  readonly plainHandlers: Map<string, boolean>
  /** Returns the first time of a cron expression that is later than `after`; undefined if it has none. */
  readonly nextTime: (
    cron: { readonly cron: string; readonly timeZone: string },
    after: WallMillis,
  ) => WallMillis | undefined
  /** Returns a handle whose calls name the entities that wait for them. */
  readonly call: (
    definition: EntityDefinition,
    id: string,
    run: EntityRun,
  ) => EntityHandle<EntityHandlers<never>, EntityHandlers<never>>
}

/** A call that a run waits for. */
export interface AwaitedCall {
  /** The name of the called entity. */
  readonly name: string
  /** The called entity's current run, if it runs in this program. */
  readonly run: EntityRun | undefined
}

/** The state and timers that the entity had before the run. */
export interface Before extends FormerState {
  readonly live: LiveEntity
  readonly timers: ReadonlyMap<string, StoredTimer>
  readonly exists: boolean
}

/** An entity in the program that runs it. */
export interface LiveEntity {
  readonly id: string
  readonly name: string
  readonly definition: EntityDefinition
  /** Whether this program still runs the entity. */
  readonly isHeld: boolean
  /** Runs code of the application in the async context of the request. */
  enter<Result>(request: Request, work: () => Result): Result
}

export class EntityRun implements EntitySelf<unknown> {
  readonly id: string
  readonly definition: EntityDefinition
  /** The calls of other entities for which this run waits at the moment. */
  awaited: Set<AwaitedCall> | undefined = undefined
  /** Called when the run must stop, with the reason. */
  onAbort: ((reason: unknown) => void) | undefined
  /** Called when the run has failed, although its handler may go on. */
  onFailure: ((reason: unknown) => void) | undefined
  /** The calls of handlers of other entities; undefined if the run has made none. */
  steps: Steps | undefined
  /** Set if the run has begun on the state of a shared commit. Resolves with whether that commit has happened. */
  isBaseCommitted: Promise<boolean> | undefined
  /** The timers after the run, as a new map if the handler changed them. */
  timersAfter: ReadonlyMap<string, StoredTimer>
  readonly request: Request
  readonly #parts: RunParts
  readonly #before: Before
  readonly #state: RunState
  #timers: Map<string, StoredTimer> | undefined
  #isOver = false
  #effects: EffectBuffer | undefined
  #abort: AbortController | undefined
  #reason: unknown

  constructor(parts: RunParts, before: Before, request: Request) {
    this.#parts = parts
    this.definition = before.live.definition
    this.#before = before
    this.id = before.live.id
    this.timersAfter = before.timers
    this.request = request
    this.#state = new RunState(before, parts.codec)
  }

  /** Whether the handler has ended. Its commit may still be under way. */
  get isOver(): boolean {
    return this.#isOver
  }

  /** The entities that wait for this run, with its own entity as the last one. An ended run waits for nothing. */
  get callers(): readonly string[] {
    return this.#isOver ? [] : [...this.request.callers, this.#before.live.name]
  }

  /** The handler that was called; `''` for a timer. */
  get handler(): string {
    return this.request.handler
  }

  get state(): unknown {
    this.#check('state')
    return this.#state.read()
  }

  set state(state: unknown) {
    this.#check('state')
    if (this.definition.apply !== undefined)
      throw invalidArgument(
        `entity '${this.definition.name}' stores events instead of its state: change the state with \`self.apply\``,
      )
    this.replace(state)
  }

  /** Replaces the whole state of the entity. */
  replace(state: unknown): void {
    this.#state.replace(state)
  }

  apply(event: unknown): void {
    this.#check('apply')
    this.#state.apply(event)
  }

  get attempt(): number {
    const { due, input } = this.request
    return due === undefined ? 1 : Number(input[0])
  }

  /** Whether another program may repeat this run, because this one has lost the entity before the commit. */
  get isLost(): boolean {
    return !this.#before.live.isHeld && this.steps?.isSettled !== true
  }

  get exists(): boolean {
    return this.#before.exists
  }

  get signal(): AbortSignal {
    this.#abort ??= new AbortController()
    if (this.#reason !== undefined) this.#abort.abort(this.#reason)
    return this.#abort.signal
  }

  get timers(): readonly string[] {
    this.#check('timers')
    return [...this.timersAfter.keys()].filter(isOwnTimer)
  }

  idempotencyKey(effect: string): string {
    this.#check('idempotencyKey')
    return idempotencyKeyOf(this.definition.name, this.#identity, effect)
  }

  /** A text that is the same whenever this run is repeated. */
  get #identity(): string {
    const { due, step } = this.request
    if (due !== undefined) return due.number.toString(36)
    if (step !== undefined) return step
    const { program, number } = this.request.identify()
    return `${program}.${number}`
  }

  /** Returns the steps of this run, because it makes one. The hook of a timer has other steps than its handler. */
  stepping(): Steps {
    this.steps ??= new Steps(`${this.#before.live.name}\0${this.#identity}\0${this.request.due?.isSkipped === true}`)
    return this.steps
  }

  emit<Value, Input>(queue: QueueDefinition<Value, Input>, value: Input, options: SendOptions = NO_OPTIONS): void {
    this.#buffer('emit').send(queue, value, options)
  }

  signalRun(...signal: SignalCall): void {
    this.#buffer('signalRun').signalRun(...signal)
  }

  publish<Value, Input>(
    topic: TopicDefinition<Value, Input>,
    value: Input,
    options: PublishOptions = NO_OPTIONS,
  ): void {
    this.#buffer('publish').publish(topic, value, options)
  }

  set<Value, Input>(
    map: MapDefinition<Value, Input>,
    key: string,
    value: Input,
    options: ExpiryOptions<Duration> = NO_OPTIONS,
  ): void {
    this.#buffer('set').set(map, key, value, options)
  }

  delete<Value, Input>(map: MapDefinition<Value, Input>, key: string): void {
    this.#buffer('delete').delete(map, key)
  }

  setTimer(name: string, options: TimerOptions): void {
    this.#check('setTimer')
    if (typeof name !== 'string' || !TIMER_NAME.test(name))
      throw badArgument('the name of a timer', '1 to 128 characters', name)
    refuseUnknownOptions('setTimer', options, TIMER_OPTIONS)
    const { handler = name, input = [] } = options
    if (!Array.isArray(input)) throw badArgument('input', 'an array of arguments', input)
    const { handlers } = this.definition
    if (!Object.hasOwn(handlers, handler))
      throw invalidArgument(
        unknownName(`entity '${this.definition.name}' has no handler`, handler, Object.keys(handlers)),
      )
    const { engineClock, codec } = this.#parts
    const { cron, timeZone = '' } = options
    const repeated = cron === undefined ? {} : { cron: { cron, timeZone } }
    const slot = this.timersAfter.get(name)?.slot ?? 0
    const timer = { handler, input: codec.encode(argumentsFor(this.definition, [...input], codec)), slot, ...repeated }
    this.#set(name, timer, this.#timeOf(options, engineClock.wallTime()))
    this.#changedTimers().delete(failedName(name))
    this.#state.revive()
  }

  clearTimer(name: string): boolean {
    const buffer = this.#buffer('clearTimer')
    const timer = this.timersAfter.get(name)
    if (timer === undefined) return false
    this.#changedTimers().delete(name)
    this.#changedTimers().delete(failedName(name))
    // Makes the message of a removed timer due now, so that the message is not stored until its time. Without its timer
    // it has no effect.
    buffer.send(this.definition.timers, { timer: name, number: 0 }, messageOf(this.id, name, timer))
    return true
  }

  /** Notes that this run handles the timer, or skips it: sets its next time, removes it, or marks it as dead. */
  fired(due: DueTimer): void {
    const [name = '', isSkipped] = [firingName(this.timersAfter, due), due.isSkipped === true]
    const timer = this.timersAfter.get(name)
    if (timer === undefined) return
    const { number, handler, input, cron, at = 0 } = timer
    // The message of a skipped timer becomes a dead letter, so the next message must not replace it.
    const rest = { handler, input, slot: timer.slot + (isSkipped ? 1 : 0) }
    const next = cron && this.#parts.nextTime(cron, Math.max(at, this.#parts.engineClock.wallTime()))
    if (next !== undefined && isSkipped) this.#changedTimers().set(failedName(name), { ...rest, number, isDead: true })
    if (cron !== undefined && next !== undefined) this.#set(name, { ...rest, cron }, { at: next })
    else if (isSkipped) this.#changedTimers().set(name, { ...rest, number, isDead: true })
    else this.#changedTimers().delete(name)
  }

  destroy(): void {
    // The messages of further timers stay until they are due, and then have no effect.
    const timers = this.timers.slice(0, MOST_CLEARED)
    for (const timer of timers) this.clearTimer(timer)
    this.#changedTimers().clear()
    this.#state.destroy()
  }

  entity<Handlers extends EntityHandlers<never>, Queries extends EntityHandlers<never>>(
    definition: EntityDefinition<Handlers, Queries>,
    id: string,
  ): EntityHandle<Handlers, Queries> {
    this.#check('entity')
    return this.#parts.call(definition, id, this) as unknown as EntityHandle<Handlers, Queries>
  }

  wait(call: AwaitedCall): void {
    if (this.#isOver) return
    this.awaited ??= new Set()
    this.awaited.add(call)
  }

  /** Stops the run, because the caller has given up, or the program must stop running the entity. */
  abort(reason: unknown): void {
    this.#reason = reason ?? new Error('the caller has given up')
    const abort = this.#abort
    // The listeners are code of the handler, but the present context may be that of any caller.
    if (abort !== undefined) this.#before.live.enter(this.request, () => abort.abort(this.#reason))
    this.onAbort?.(this.#reason)
  }

  /** Fails the run, because a promise of its handler has rejected unhandled. Returns false if the run has ended. */
  fail(reason: unknown): boolean {
    if (this.#isOver || this.onFailure === undefined) return false
    this.onFailure(reason)
    this.onAbort = undefined
    this.abort(reason)
    return true
  }

  /** Ends the run, because the handler has returned or thrown. */
  end(): void {
    this.#isOver = true
    this.awaited = undefined
  }

  /** Returns the state after a handler that has returned; undefined if the handler has not changed it. */
  nextState(): NextState | undefined {
    return this.#state.end()
  }

  /** Returns the messages, records and changes of maps that the handler has emitted. */
  effects(): ReturnType<EffectBuffer['withoutResult']> {
    return this.#effects?.withoutResult() ?? NO_EFFECTS
  }

  /** Lets the written maps that have a `limit` drop keys. */
  noteWritten(): void {
    this.#effects?.noteWritten()
  }

  get hasEffects(): boolean {
    return this.#effects?.isEmpty === false
  }

  #set(
    name: string,
    timer: Omit<StoredTimer, 'number' | 'at'>,
    time: { readonly delay: Millis } | { readonly at: WallMillis },
  ): void {
    const number = randomId(this.#parts.random)
    const at = timer.cron === undefined || 'delay' in time ? {} : time
    this.#buffer('setTimer').send(
      this.definition.timers,
      { timer: name, number },
      { ...time, ...messageOf(this.id, name, timer) },
    )
    this.#changedTimers().set(name, { ...timer, number, ...at })
  }

  /** The timers of this run, which are copied at their first change. */
  #changedTimers(): Map<string, StoredTimer> {
    this.#timers ??= new Map(this.timersAfter)
    this.timersAfter = this.#timers
    return this.#timers
  }

  #timeOf(
    { delay, at, cron, timeZone = '' }: TimerOptions,
    now: WallMillis,
  ): { readonly delay: Millis } | { readonly at: WallMillis } {
    const given = [delay, at, cron].filter((time) => time !== undefined)
    if (given.length !== 1) throw invalidArgument('a timer needs exactly one of `delay`, `at` and `cron`')
    if (cron !== undefined) {
      const first = this.#parts.nextTime(checkedCron(cron, timeZone || 'UTC'), now)
      if (first === undefined) throw badArgument('cron', 'an expression with a time in the future', cron)
      return { at: first }
    }
    if (at !== undefined) {
      checkDate('at', at)
      return { at }
    }
    return { delay: checkedDuration('delay', delay ?? 0) }
  }

  #buffer(use: string): EffectBuffer {
    this.#check(use)
    this.#effects ??= new EffectBuffer(this.#parts)
    return this.#effects
  }

  #check(use: string): void {
    if (!this.#isOver) return
    throw new TroupeError(
      'CLOSED',
      `${this.#before.live.name}: \`self.${use}\` was used after the handler had returned: await all work in the handler, or call the entity again`,
    )
  }
}

/** Makes the message of a timer. A timer that is set again replaces its message. */
function messageOf(id: string, name: string, { slot }: Pick<StoredTimer, 'slot'>): SendOptions {
  return { key: id, deduplicate: { id: timerIdOf(id, name, slot), mode: 'debounce', window: 0 } }
}

/** The deduplication id of a timer's message. */
export function timerIdOf(id: string, name: string, slot: number): string {
  return `${id}\0${name}\0${slot}`
}
