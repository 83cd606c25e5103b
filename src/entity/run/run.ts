/** One run of a handler: its `self`, which collects all changes until the handler returns. */

import {
  badArgument,
  checkDuration,
  checkTime,
  invalidArgument,
  refuseUnknownOptions,
  unknownName,
} from '../../base/argument.ts'
import { TroupeError } from '../../base/error.ts'
import { type Random, randomId } from '../../base/random.ts'
import type { Millis, WallMillis } from '../../base/time.ts'
import { NO_OPTIONS } from '../../data/call.ts'
import type { MapDefinition } from '../../data/map.ts'
import type { TransactionEffect } from '../../driver/contract.ts'
import { EffectBuffer } from '../../message/effects.ts'
import { idempotencyKeyOf } from '../../message/idempotency-key.ts'
import type { MessageParts } from '../../message/parts.ts'
import type { QueueDefinition, SendOptions } from '../../message/queue.ts'
import type { PublishOptions, TopicDefinition } from '../../message/topic.ts'
import type { EntityDefinition, EntityHandle, EntityHandlers, EntitySelf, TimerOptions } from '../definition/entity.ts'
import { freeze } from '../state/frozen.ts'
import type { StoredTimer } from '../state/record.ts'
import { nextState } from '../state/synchronous.ts'
import type { Request } from './request.ts'

const TIMER_OPTIONS: ReadonlySet<string> = new Set(['delay', 'at', 'cron', 'timeZone', 'handler', 'input'])
/** How many messages of timers a deletion removes: half of the effects that one transaction can have. */
const MOST_CLEARED = 512
const TIMER_NAME = /^[^\0]{1,128}$/

export interface RunParts extends Pick<MessageParts, 'codec' | 'clock' | 'handlers' | 'tracer'> {
  readonly random: Random
  /** Returns the first time of a cron expression that is later than `after`. */
  readonly nextTime: (cron: { readonly cron: string; readonly timeZone: string }, after: WallMillis) => WallMillis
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
export interface Before {
  readonly id: string
  readonly name: string
  readonly definition: EntityDefinition
  readonly timers: ReadonlyMap<string, StoredTimer>
  readonly exists: boolean
  /** Returns a new copy of the state, or creates the state. */
  copyState(): unknown
  /** The state, read-only. */
  readonly view: unknown
}

export class EntityRun implements EntitySelf<unknown> {
  readonly id: string
  readonly definition: EntityDefinition
  /** The calls of other entities for which this run waits at the moment. */
  awaited: Set<AwaitedCall> | undefined = undefined
  /** Called when the run must stop, with the reason. */
  onAbort: ((reason: unknown) => void) | undefined
  /** The timers after the run, as a new map if the handler changed them. */
  timersAfter: ReadonlyMap<string, StoredTimer>
  isDestroyed = false
  readonly #parts: RunParts
  readonly #before: Before
  readonly #request: Pick<Request, 'callers' | 'due' | 'handler' | 'identify'>
  /** The events that the handler has recorded, encoded. */
  readonly events: Uint8Array[] = []
  #state: unknown
  #hasState = false
  #timers: Map<string, StoredTimer> | undefined
  #isOver = false
  #effects: EffectBuffer | undefined
  #abort: AbortController | undefined
  #reason: unknown

  constructor(parts: RunParts, before: Before, request: Pick<Request, 'callers' | 'due' | 'handler' | 'identify'>) {
    this.#parts = parts
    this.definition = before.definition
    this.#before = before
    this.id = before.id
    this.timersAfter = before.timers
    this.#request = request
  }

  /** The entities that wait for this run, with its own entity as the last one. */
  get callers(): readonly string[] {
    return [...this.#request.callers, this.#before.name]
  }

  /** The handler that was called; `''` for a timer. */
  get handler(): string {
    return this.#request.handler
  }

  get state(): unknown {
    this.#check('state')
    if (!this.#hasState) {
      this.#state = this.definition.apply === undefined ? this.#before.copyState() : this.#before.view
      this.#hasState = true
    }
    return this.#state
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
    this.#state = state
    this.#hasState = true
  }

  apply(event: unknown): void {
    const { state } = this
    const { name, apply } = this.definition
    if (apply === undefined)
      throw invalidArgument(
        `entity '${name}' stores no events: define it with \`apply\`, or change \`self.state\` instead`,
      )
    const { codec } = this.#parts
    const encoded = codec.encode(event)
    // Apply the decoded event, as loading the entity does later.
    const next = nextState(apply(state as never, codec.decode(encoded) as never), '`apply`', name)
    freeze(next)
    this.events.push(encoded)
    this.#state = next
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
    return [...this.timersAfter.keys()]
  }

  idempotencyKey(effect: string): string {
    this.#check('idempotencyKey')
    const { due } = this.#request
    if (due !== undefined) return idempotencyKeyOf(this.definition.name, due.number.toString(36), effect)
    const { program, number } = this.#request.identify()
    return idempotencyKeyOf(this.definition.name, `${program}.${number}`, effect)
  }

  emit<Value, Input>(queue: QueueDefinition<Value, Input>, value: Input, options: SendOptions = NO_OPTIONS): void {
    this.#buffer('emit').send(queue, value, options)
  }

  publish<Value, Input>(
    topic: TopicDefinition<Value, Input>,
    value: Input,
    options: PublishOptions = NO_OPTIONS,
  ): void {
    this.#buffer('publish').publish(topic, value, options)
  }

  set<Value, Input>(map: MapDefinition<Value, Input>, key: string, value: Input): void {
    this.#buffer('set').set(map, key, value)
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
    const { clock, codec } = this.#parts
    const { cron, timeZone = '' } = options
    const repeated = cron === undefined ? {} : { cron: { cron, timeZone } }
    const slot = this.timersAfter.get(name)?.slot ?? 0
    const timer = { handler, input: codec.encode([...input]), slot, ...repeated }
    this.#set(name, timer, this.#timeOf(options, clock.wallTime()))
  }

  clearTimer(name: string): boolean {
    const buffer = this.#buffer('clearTimer')
    const timer = this.timersAfter.get(name)
    if (timer === undefined) return false
    this.#changedTimers().delete(name)
    // Makes the message of a removed timer due now, so that the message is not stored until its time. Without its timer
    // it has no effect.
    buffer.send(this.definition.timers, { timer: name, number: 0 }, messageOf(this.id, name, timer))
    return true
  }

  /** Notes that this run handles the timer, or skips it: removes the timer, or sets its next time. */
  fired(name: string, isSkipped = false): void {
    const timer = this.timersAfter.get(name)
    if (timer?.cron !== undefined) {
      const { number: _number, at = 0, ...rest } = timer
      const after = Math.max(at, this.#parts.clock.wallTime())
      const slot = rest.slot + (isSkipped ? 1 : 0)
      this.#set(name, { ...rest, slot }, { at: this.#parts.nextTime(timer.cron, after) })
      return
    }
    this.#changedTimers().delete(name)
  }

  destroy(): void {
    // The messages of further timers stay until they are due, and then have no effect.
    const timers = this.timers.slice(0, MOST_CLEARED)
    for (const timer of timers) this.clearTimer(timer)
    this.isDestroyed = true
  }

  entity<Handlers extends EntityHandlers<never>, Queries extends EntityHandlers<never>>(
    definition: EntityDefinition<Handlers, Queries>,
    id: string,
  ): EntityHandle<Handlers, Queries> {
    this.#check('entity')
    return this.#parts.call(definition, id, this) as unknown as EntityHandle<Handlers, Queries>
  }

  wait(call: AwaitedCall): void {
    this.awaited ??= new Set()
    this.awaited.add(call)
  }

  /** Stops the run, because the caller has given up, or the program must stop running the entity. */
  abort(reason: unknown): void {
    this.#reason = reason ?? new Error('the caller has given up')
    this.#abort?.abort(this.#reason)
    this.onAbort?.(this.#reason)
  }

  /**
   * Ends the run, because the handler has returned or thrown. Returns the state; undefined if the handler never read
   * it.
   */
  end(): { readonly state: unknown } | undefined {
    this.#isOver = true
    return this.#hasState ? { state: this.#state } : undefined
  }

  /** Returns the messages, records and changes of maps that the handler has emitted. */
  async effects(): Promise<readonly TransactionEffect[]> {
    return (await this.#effects?.withoutResult()) ?? []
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
    if (cron !== undefined) return { at: this.#parts.nextTime({ cron, timeZone }, now) }
    if (at !== undefined) {
      checkTime('at', at)
      return { at }
    }
    checkDuration('delay', delay ?? 0)
    return { delay: delay ?? 0 }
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
      `\`self.${use}\` was used after the handler had returned: await all work in the handler, or call the entity again`,
    )
  }
}

/** Makes the message of a timer. A timer that is set again replaces its message. */
function messageOf(id: string, name: string, { slot }: Pick<StoredTimer, 'slot'>): SendOptions {
  return { key: id, deduplicate: { id: `${id}\0${name}\0${slot}`, mode: 'debounce', window: 0 } }
}
