/** The queues of the memory driver: a readable specification of the queue facet. */

import { badArgument, checkInteger } from '../../base/argument.ts'
import { PARENT_HEADER } from '../../base/binary/headers.ts'
import { TroupeError } from '../../base/error.ts'
import { CHILDREN_LIMIT, VALUE_LIMIT_BYTES } from '../../base/limit.ts'
import { DEFAULT_TIMEOUT_MS, type TimePorts, type WallMillis } from '../../base/time.ts'
import type {
  CallOptions,
  ConsumeOptions,
  DeathReason,
  Delivered,
  Effect,
  EndOfChild,
  Fence,
  Flows,
  InspectedMessage,
  MapFeed,
  MessageState,
  Messages,
  NamedQueue,
  NamedQueueStats,
  OutgoingFlow,
  OutgoingMessage,
  Overflow,
  PeekRange,
  QueueAdmin,
  QueueStats,
  Queues,
  RedriveFilter,
  ScheduleRule,
  ScheduleStatus,
  Schedules,
  Sent,
} from '../../contract/contract.ts'
import { LISTENERS, NOTICE_TTL_MS, noticeHeaders, noticeQueueOf } from '../../contract/convention/death-notice.ts'
import { headerOf, NO_RESULT, parentOf, WAITING_FOR_CHILDREN } from '../../contract/convention/flow.ts'
import { KnownRules } from '../../contract/convention/known-rules.ts'
import { messageId, movedMessage, readMessageId } from '../../contract/convention/message.ts'
import {
  checkChildResult,
  checkLargePayload,
  checkUnused,
  closed,
  deadLetter,
  queueFull,
  removedMessage,
} from '../../contract/errors.ts'
import { DEFAULT_QUEUE_RULES, hasRate } from '../../contract/model/rules.ts'
import { Removals } from '../../native/engine/machine/queue/removals.ts'
import { PARTS_LIMIT } from '../../native/format/command/transaction.ts'
import type { MemoryCalls } from './calls.ts'
import { MemoryConsumer, type MemoryDelivery } from './consumer.ts'
import type { MemoryKeyValue } from './key-value.ts'
import type { MemoryMessage } from './message.ts'
import type { MemoryPlaces } from './places.ts'
import { type EffectPort, MemoryQueueState, ofKey, type QueueParts } from './queue-state.ts'
import type { FiringPort, MemorySchedules } from './schedule.ts'
import type { MemoryTopics } from './topic.ts'

export interface MemoryQueueServices {
  readonly keyValue: MemoryKeyValue
  readonly topic: MemoryTopics
  readonly places: MemoryPlaces
  readonly checkFence: (fence: Fence) => void
  readonly schedules: (queues: FiringPort) => MemorySchedules
}

/** How long a call waits, and the message of its `TIMEOUT` error. */
interface WaitLimit {
  readonly end: number
  readonly late: string
  readonly options: CallOptions
}

export class MemoryQueues implements Queues, QueueAdmin, Messages, Flows, Schedules, EffectPort {
  /** The news for flows that wait for the end of the present transaction. */
  #heldNews: (() => void)[] | undefined
  readonly #ports: TimePorts
  readonly #calls: MemoryCalls
  readonly #services: MemoryQueueServices
  readonly #queues = new Map<string, MemoryQueueState>()
  /** The queues that only consumers without rules have used so far. Such a queue is not listed. */
  readonly #unlisted = new Set<string>()
  readonly #schedules: MemorySchedules
  readonly #knownRules = new KnownRules()
  readonly #removals = new Removals()
  /** The number of the latest message of all queues, so that a deleted and recreated queue never reuses one. */
  #number = 0

  constructor(ports: TimePorts, calls: MemoryCalls, services: MemoryQueueServices) {
    this.#ports = ports
    this.#calls = calls
    this.#services = services
    this.#schedules = services.schedules({
      fire: (queue, message, replaces) => this.#fire(this.#known(queue), message, replaces),
      isLive: (queue, id) => this.#named(queue).live.has(this.#numberOf(id)),
    })
    calls.onClose(() => {
      for (const queue of this.#queues.values()) queue.fail(closed())
    })
  }

  async send(
    name: NamedQueue,
    message: OutgoingMessage,
    options: CallOptions & { readonly fence?: Fence },
  ): Promise<Sent> {
    checkLargePayload(message, VALUE_LIMIT_BYTES)
    const end = this.#ports.clock.now() + (options.timeout ?? DEFAULT_TIMEOUT_MS)
    let overflow: Overflow | undefined
    for (;;) {
      this.#calls.check(options)
      // A call with rules creates the queue even if the fence refuses the message.
      if (name.rules !== undefined) this.#queue(name)
      if (options.fence !== undefined) this.#services.checkFence(options.fence)
      const queue = this.#queue(name)
      const sent = this.#holdingNews(() => queue.send(message))
      if (sent !== undefined) return sent
      // The caller's rules decide whether it waits for room. A caller without rules uses those that the queue had at
      // first.
      overflow ??= (name.rules ?? queue.rules).overflow
      if (overflow !== 'block') throw queueFull(name.name)
      const late = 'the queue stayed full until the timeout, and nothing was sent: try again later, or add workers'
      await this.#until((wake) => queue.waiters.add('room', wake), { end, late, options })
    }
  }

  /** Sends a flow and its children together or not at all: all queues must have room before anything is sent. */
  sendFlow({ queue, name, message, children }: OutgoingFlow, options: CallOptions): Promise<Sent> {
    return this.#calls.answer(options, () => {
      checkInteger('the number of children', children.length, 1, CHILDREN_LIMIT)
      const parent = this.#queue(queue)
      // Apply the rules of all queues first: they decide how much room each has.
      for (const child of children) this.#queue(child.queue)
      for (const child of children)
        if (!this.#queue(child.queue).hasRoomFor(child.message)) throw queueFull(child.queue.name)
      const known = parent.flows.find(name)
      if (known !== undefined) return known
      if (!parent.hasRoom(message.key)) throw queueFull(queue.name)
      const flow = parent.beginFlow(name, children.length)
      const beside = parent.shardOf({ ...message, key: message.key || name })
      const sent = this.#holdingNews(() => {
        for (const [at, child] of children.entries()) {
          const named = { shard: 0, child: at, flow: `${name}\0${flow.instance}`, queue: queue.name }
          const header = headerOf({ ...named, ifDead: child.ifDead })
          const headers = { ...child.message.headers, [PARENT_HEADER]: header }
          this.#queue(child.queue).send({ ...child.message, headers }, beside)
        }
        return parent.sendFlow(flow, message)
      })
      for (const child of children) this.#queue(child.queue).dispatch()
      return sent
    })
  }

  async children(name: string, id: string, options: CallOptions): Promise<readonly (Uint8Array | undefined)[]> {
    const ends = await this.outcomes(name, id, options)
    return ends.map((end) => end && (end.state === 'done' ? end.result : NO_RESULT))
  }

  outcomes(name: string, id: string, options: CallOptions): Promise<readonly (EndOfChild | undefined)[]> {
    return this.#calls.answer(options, () => {
      const { live, dead } = this.#named(name)
      const number = this.#numberOf(id)
      return [...((live.get(number) ?? dead.get(number))?.flow?.ends ?? [])]
    })
  }

  async result(name: string, id: string, options: CallOptions): Promise<Uint8Array | undefined> {
    const queue = this.#named(name)
    const number = this.#numberOf(id)
    const end = this.#ports.clock.now() + (options.timeout ?? DEFAULT_TIMEOUT_MS)
    for (;;) {
      this.#calls.check(options)
      const dead = queue.dead.get(number)
      if (dead !== undefined) throw deadLetter(name, this.#inspected(dead))
      if (!queue.live.has(number)) {
        this.#removals.advance(this.#ports.clock.now() * 1000)
        if (!queue.done.has(number) && this.#removals.has(name, number)) throw removedMessage(name, id)
        return queue.done.get(number)?.result
      }
      const late = `message ${id} of '${name}' was not done when the timeout passed: ask for its result again`
      await this.#until((wake) => queue.waiters.add(number, wake), { end, late, options })
    }
  }

  consume(name: NamedQueue, options: ConsumeOptions): AsyncIterable<Delivered> {
    return {
      [Symbol.asyncIterator]: () => {
        const isUnlisted = name.rules === undefined && !this.#isListed(name.name)
        const queue = this.#queue(name)
        if (isUnlisted) this.#unlisted.add(name.name)
        const owner = {
          now: queue.now,
          register: (consumer: MemoryConsumer): void => {
            this.#calls.check(options)
            queue.register(consumer)
          },
          unregister: (consumer: MemoryConsumer): void => queue.unregister(consumer),
        }
        return new MemoryConsumer(owner, options)
      },
    }
  }

  stats(name: string, options: CallOptions): Promise<QueueStats> {
    return this.#calls.answer(options, () => this.#named(name).stats())
  }

  keyStats(name: string, key: string, options: CallOptions): Promise<QueueStats> {
    return this.#calls.answer(options, () => this.#named(name).stats(key))
  }

  hasRate(name: string, options: CallOptions): Promise<boolean> {
    return this.#calls.answer(options, () => hasRate(this.#named(name).rules))
  }

  overview(options: CallOptions): Promise<readonly NamedQueueStats[]> {
    return this.#calls.answer(options, () => {
      const names = [...this.#queues.keys()].filter((name) => this.#isListed(name)).sort()
      return names.map((name) => {
        const queue = this.#named(name)
        return { name, ...queue.stats(), isFull: queue.live.size >= queue.rules.limit }
      })
    })
  }

  async *peek(
    name: string,
    state: 'waiting' | 'delayed' | 'dead',
    options: CallOptions & PeekRange,
  ): AsyncGenerator<InspectedMessage> {
    yield* this.#peek(name, state, options)
  }

  async *held(name: string, options: CallOptions & PeekRange): AsyncGenerator<InspectedMessage> {
    yield* this.#peek(name, 'leased', options)
  }

  *#peek(name: string, state: MessageState, options: CallOptions & PeekRange): Generator<InspectedMessage> {
    this.#calls.check(options)
    const queue = this.#named(name)
    const after = options.after === undefined ? 0 : this.#numberOf(options.after)
    const messages = ofKey(state === 'dead' ? queue.dead : queue.live, options.key)
      .filter((message) => message.state === state && message.number > after)
      .sort((a, b) => a.number - b.number)
      .slice(0, options.limit)
    for (const message of messages) yield this.#inspected(message, queue.deliveries.get(message))
  }

  find(name: string, deduplicationId: string, options: CallOptions): Promise<string | undefined> {
    return this.#calls.answer(options, () => {
      const { deduplication, dead } = this.#named(name)
      const letters = [...dead.values()].filter((message) => message.deduplicationId === deduplicationId)
      const newest = Math.max(0, ...letters.map(({ number }) => number))
      const number = deduplication.get(deduplicationId)?.number ?? newest
      return number === 0 ? undefined : messageId(0, number)
    })
  }

  time(_name: string, options: CallOptions): Promise<WallMillis> {
    return this.#calls.answer(options, () => this.#ports.clock.wallTime())
  }

  inspect(name: string, id: string, options: CallOptions): Promise<InspectedMessage | undefined> {
    return this.#calls.answer(options, () => {
      const { live, dead, done, deliveries } = this.#named(name)
      const number = this.#numberOf(id)
      const message = live.get(number) ?? dead.get(number) ?? done.get(number)
      return message === undefined ? undefined : this.#inspected(message, deliveries.get(message))
    })
  }

  payload(name: string, id: string, options: CallOptions): Promise<Uint8Array | undefined> {
    return this.#calls.answer(options, () => {
      const { live, dead } = this.#named(name)
      const number = this.#numberOf(id)
      return (live.get(number) ?? dead.get(number))?.payload.slice()
    })
  }

  move(name: string, id: string, to: { readonly dueAt: WallMillis }, options: CallOptions): Promise<boolean> {
    return this.#calls.answer(options, () => this.#named(name).move(this.#numberOf(id), to.dueAt))
  }

  remove(name: string, id: string, options: CallOptions): Promise<boolean> {
    return this.#calls.answer(options, () => this.#named(name).remove(this.#numberOf(id)))
  }

  pause(name: string, isPaused: boolean, options: CallOptions): Promise<void> {
    return this.#calls.answer(options, () => this.#known(name).pause(isPaused))
  }

  pauseKey(name: string, key: string, isPaused: boolean, options: CallOptions): Promise<void> {
    return this.#calls.answer(options, () => this.#known(name).pause(isPaused, key))
  }

  purge(name: string, what: 'waiting' | 'dead' | 'all', options: CallOptions): Promise<number> {
    return this.#calls.answer(options, () => this.#holdingNews(() => this.#named(name).purge(what)))
  }

  purgeKey(name: string, key: string, what: 'waiting' | 'dead' | 'all', options: CallOptions): Promise<number> {
    return this.#calls.answer(options, () => this.#holdingNews(() => this.#named(name).purge(what, key)))
  }

  delete(name: string, options: CallOptions): Promise<number> {
    return this.#calls.answer(options, () => {
      const queue = this.#named(name)
      const schedules = this.#schedules.list().filter((schedule) => schedule.queue === name)
      checkUnused(`queue '${name}'`, { consumers: queue.consumers.length, schedules: schedules.length })
      // Delete the queue first, so that callers that wait for room continue with the next queue of this name.
      this.#queues.delete(name)
      this.#knownRules.forget(name)
      return queue.purge('all')
    })
  }

  redrive(name: string, filter: RedriveFilter, options: CallOptions): Promise<number> {
    return this.#calls.answer(options, () => this.#named(name).redrive(filter))
  }

  forget(
    name: string,
    letters: readonly InspectedMessage[],
    { to, ...options }: CallOptions & { readonly to?: NamedQueue },
  ): Promise<number> {
    return this.#calls.answer(options, () => {
      const { dead } = this.#named(name)
      let count = 0
      for (const letter of letters) {
        const message = dead.get(this.#numberOf(letter.id))
        if (message === undefined || message.diedWall !== letter.diedAt) continue
        if (to !== undefined) {
          if (message.payload.length > VALUE_LIMIT_BYTES || message.flow !== undefined) continue
          if (this.#queue(to).send(movedMessage(letter)) === undefined) throw queueFull(to.name)
        }
        this.#named(name).remove(message.number)
        count++
      }
      return count
    })
  }

  reportDeaths(notices: NamedQueue, options: CallOptions): Promise<void> {
    return this.#calls.answer(options, () => void this.#queue(notices))
  }

  #reportDeath(queue: string, message: MemoryMessage, death: DeathReason): void {
    for (const listener of LISTENERS) {
      const notices = this.#queues.get(noticeQueueOf(queue, listener))
      if (notices === undefined) continue
      const { key, payload, attempts, sentAt, diedAt = 0, lastError: error, headers: own } = message.inspect(0)
      const headers = noticeHeaders({ number: message.number, death, attempts, sentAt, diedAt, error, headers: own })
      const ttl = NOTICE_TTL_MS[listener]
      notices.send({ key, payload, headers, delay: 0, ttl, priority: 0, deduplication: undefined })
    }
  }

  queues(options: CallOptions): Promise<readonly NamedQueue[]> {
    return this.#calls.answer(options, () => {
      const listed = [...this.#queues.keys()].filter((name) => this.#isListed(name))
      return listed.sort().map((name) => ({ name }))
    })
  }

  schedule(queue: NamedQueue, id: string, rule: ScheduleRule, options: CallOptions): Promise<void> {
    return this.#calls.answer(options, () => {
      this.#schedules.check(rule)
      if (queue.rules !== undefined) this.#queue(queue)
      this.#schedules.set(queue.name, id, rule)
    })
  }

  unschedule(queue: string, id: string, options: CallOptions): Promise<boolean> {
    return this.#calls.answer(options, () => this.#schedules.remove(queue, id))
  }

  pauseSchedule(
    { queue, id }: { readonly queue: string; readonly id: string },
    isPaused: boolean,
    options: CallOptions,
  ): Promise<boolean> {
    return this.#calls.answer(options, () => this.#schedules.pause(queue, id, isPaused))
  }

  schedules(options: CallOptions): Promise<readonly ScheduleStatus[]> {
    return this.#calls.answer(options, () => this.#schedules.list())
  }

  check(effects: readonly Effect[]): void {
    const { keyValue, topic } = this.#services
    checkInteger('the number of effects', effects.length, 0, PARTS_LIMIT - 1)
    for (const effect of effects) if (effect.type === 'send') this.#queue(effect.queue)
    for (const effect of effects) {
      if (effect.type === 'set' || effect.type === 'delete')
        keyValue.checkRevision(effect.map, effect.key, effect.ifRevision)
      if (effect.type === 'set') keyValue.fed.check(effect.map, effect.key, effect.value)
      if (effect.type === 'send' && !this.#queue(effect.queue).hasRoomFor(effect.message))
        throw queueFull(effect.queue.name)
      if (effect.type === 'publish') topic.define(effect.topic)
      if (effect.type === 'arrive') checkChildResult(effect.value)
    }
  }

  define(target: MapFeed['to']): void {
    if (target.kind === 'topic') this.#services.topic.define(target)
    else this.#queue(target)
  }

  apply(effects: readonly Effect[], { shard, number }: Pick<MemoryMessage, 'shard' | 'number'>): void {
    const { keyValue, topic } = this.#services
    for (const effect of effects) {
      if (effect.type === 'set') keyValue.store(effect.map, effect.key, effect.value, effect)
      else if (effect.type === 'delete') keyValue.remove(effect.map, effect.key)
      else if (effect.type === 'publish') topic.append(effect.topic, effect, number)
    }
    this.#holdingNews(() => {
      for (const effect of effects) {
        if (effect.type === 'send') this.#queue(effect.queue).send(effect.message, shard)
        else if (effect.type === 'arrive') this.arrive(effect.parent, { state: 'done', result: effect.value.slice() })
      }
    })
    for (const effect of effects) if (effect.type === 'send') this.#queue(effect.queue).dispatch()
  }

  /** Tells a flow how its child has ended. A header in another format is treated like one of a flow that is gone. */
  arrive(parent: string, end: EndOfChild): void {
    const { queue, flow, child, ifDead = 'wait' } = parentOf(parent) ?? { queue: '', flow: '', child: 0 }
    if (end.state === 'dead' && end.death !== 'expired' && ifDead === 'wait') return
    const at = flow.lastIndexOf('\0')
    const [name, instance] = [flow.slice(0, at), Number(flow.slice(at + 1))]
    const tell = (): void => this.#queues.get(queue)?.arrive({ name, instance, child, end, isFatal: ifDead === 'fail' })
    if (this.#heldNews === undefined) tell()
    else this.#heldNews.push(tell)
  }

  /** Runs a transaction. As in the engine, flows learn only after it that it has ended some of their children. */
  #holdingNews<Result>(transaction: () => Result): Result {
    if (this.#heldNews !== undefined) return transaction()
    const held: (() => void)[] = []
    this.#heldNews = held
    try {
      return transaction()
    } finally {
      this.#heldNews = undefined
      for (const tell of held) tell()
    }
  }

  #fire(queue: MemoryQueueState, message: OutgoingMessage, replaces: string | undefined): string | undefined {
    const isReplaced = replaces !== undefined && queue.live.has(this.#numberOf(replaces))
    if (isReplaced) queue.remove(this.#numberOf(replaces))
    // A message that replaces another one needs no further room.
    const sent = queue.send(message, isReplaced ? queue.shardOf(message) : undefined)
    if (isReplaced) queue.dispatch()
    return sent?.isDuplicate === false ? sent.id : undefined
  }

  #inspected(message: MemoryMessage, delivery?: MemoryDelivery): InspectedMessage {
    const { clock } = this.#ports
    const isWaiting = message.dueAt === Number.POSITIVE_INFINITY
    const dueAt = isWaiting ? WAITING_FOR_CHILDREN / 1000 : clock.wallTime() + message.dueAt - clock.now()
    if (delivery === undefined) return message.inspect(dueAt)
    const { consumer, attempt, begunAt } = delivery
    const startedAt = begunAt === undefined ? undefined : clock.wallTime() + begunAt - clock.now()
    return { ...message.inspect(dueAt), holder: { consumer: consumer.name, attempt, startedAt } }
  }

  #numberOf(id: string): number {
    return readMessageId(id, this.#services.places.shards).number
  }

  #isListed(name: string): boolean {
    return this.#queues.has(name) && !this.#unlisted.has(name)
  }

  /** Returns the state of a queue, after applying the caller's rules if they are new. */
  #queue({ name, rules }: NamedQueue): MemoryQueueState {
    const queue = this.#known(name)
    if (rules !== undefined && this.#knownRules.isNew(name, rules)) queue.configure(rules)
    return queue
  }

  #known(name: string): MemoryQueueState {
    const queue = this.#named(name)
    this.#queues.set(name, queue)
    this.#unlisted.delete(name)
    return queue
  }

  /** Returns the state of a queue for reading: an unknown queue is empty, and is not created. */
  #named(name: string): MemoryQueueState {
    if (name === '') throw badArgument('the name of a queue', 'a string of at least 1 character', name)
    const known = this.#queues.get(name)
    if (known !== undefined) return known
    const { places } = this.#services
    const placeOf: QueueParts['placeOf'] = (rules, message, beside) => places.ofMessage(name, rules, message, beside)
    const holdsKey = ({ isFiring, key }: MemoryMessage): boolean => !isFiring || this.#schedules.isOrdered(name, key)
    const nextNumber = (): number => ++this.#number
    const noteRemoval = (number: number): void => this.#removals.add(name, number, this.#ports.clock.now() * 1000)
    const parts = { name, ...this.#ports, calls: this.#calls, effects: this, placeOf, holdsKey }
    const reportDeath = this.#reportDeath.bind(this, name)
    return new MemoryQueueState({ ...parts, nextNumber, noteRemoval, reportDeath }, DEFAULT_QUEUE_RULES)
  }

  #until(subscribe: (wake: () => void) => () => void, { end, late, options: { signal } }: WaitLimit): Promise<void> {
    return new Promise((resolve, reject) => {
      const finish = (error?: unknown): void => {
        stop()
        timer.cancel()
        signal?.removeEventListener('abort', aborted)
        if (error === undefined) resolve()
        else reject(error)
      }
      const aborted = (): void => finish(signal?.reason)
      const stop = subscribe(() => finish())
      const timer = this.#ports.scheduler.at(end, () => finish(new TroupeError('TIMEOUT', late)))
      signal?.addEventListener('abort', aborted, { once: true })
    })
  }
}
