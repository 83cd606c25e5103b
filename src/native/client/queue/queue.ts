/** The queues of the native driver. Messages go to the shard of their key; consumers read from all shards. */

import type { ByteWriter } from '../../../base/binary/bytes.ts'
import { decodeHeaders, LARGE_HEADER } from '../../../base/binary/headers.ts'
import { isTroupeError } from '../../../base/error.ts'
import { allEnded, inSteps, type Step } from '../../../call/steps.ts'
import type {
  CallOptions,
  ConsumeOptions,
  ConsumerStatus,
  Delivered,
  EndOfChild,
  Flows as FlowFacet,
  InspectedMessage,
  MapFeed,
  Maps,
  Messages,
  NamedQueue,
  NamedQueueStats,
  OutgoingFlow,
  OutgoingMessage,
  PeekRange,
  QueueAdmin,
  QueueStats,
  Queues,
  RedriveFilter,
  Sent,
} from '../../../contract/contract.ts'
import { mergeConsumers, messageId, movedMessage, readMessageId } from '../../../contract/convention/message.ts'
import { checkUnused, movedBeyondTtl, removedMessage, tooOld } from '../../../contract/errors.ts'
import { hasRate } from '../../../contract/model/rules.ts'
import { decodeCommandReply } from '../../format/command/command.ts'
import { LEVEL_0_6 } from '../../format/command/level.ts'
import {
  decodeInspect,
  decodePeek,
  decodeQueues,
  decodeStats,
  encodeDelete,
  encodeFind,
  encodeInspect,
  encodeMessageId,
  encodeMove,
  encodePause,
  encodePeek,
  encodePurge,
  encodeQueues,
  encodeRedrive,
  encodeStats,
  type PeekedMessage,
  QUEUE_COMMAND,
  type StatsAnswer,
  WAS_REMOVED,
} from '../../format/command/queue.ts'
import { type ConsumersRequest, writeConsumersRequest } from '../../format/wire/delivery.ts'
import { OPERATION } from '../../format/wire/request.ts'
import { ASK, commandVerb, type Done, requestVerb, TRANSACTION } from '../route/body.ts'
import { type ListQuery, PAGE_LIMIT, readList } from '../route/lists.ts'
import { Operation, type Verb } from '../route/operation.ts'
import { ENDLESS, type Router } from '../route/router.ts'
import { Consumption } from './consumption.ts'
import { EffectParts, type EffectPorts } from './effects.ts'
import { Flows, type Place } from './flows.ts'
import { Holds } from './holds.ts'
import type { FencedOptions } from './key-order.ts'
import { LargePayloads, largeOf, PieceMissing, type PieceSizes } from './large.ts'
import { reportLosses } from './losses.ts'
import { type NoteFile, Notes, type SharedNotes } from './notes.ts'
import { ResultWaits } from './results.ts'
import { QueueRuleBook } from './rules.ts'
import { NativeSchedules } from './schedule.ts'
import { Sender, sentOf } from './sending.ts'
import { StartReports } from './start-reports.ts'
import { askHeld, askHolder, readConsumers, readOverview, sumOf } from './status.ts'
import { NativeTransactions } from './transactions.ts'

const PAUSE = commandVerb(QUEUE_COMMAND.pause)
const PURGE = commandVerb(QUEUE_COMMAND.purge)
const PURGE_KEY = commandVerb(QUEUE_COMMAND.purgeKey)
const DELETE = commandVerb(QUEUE_COMMAND.queueDelete)
const REDRIVE = commandVerb(QUEUE_COMMAND.redrive)
const REVIVE = commandVerb(QUEUE_COMMAND.revive)
const MOVE = commandVerb(QUEUE_COMMAND.move)
const REMOVE = commandVerb(QUEUE_COMMAND.remove)
const FORGET = commandVerb(QUEUE_COMMAND.forget)
const CONSUMERS = requestVerb(OPERATION.consumers, readConsumers)

const QUEUES: ListQuery<string> = { encode: encodeQueues, decode: decodeQueues, nameOf: (name) => name }
/** How many messages one command purges or redrives at most. */
const SLICE = 5000

interface Slices {
  readonly shard: number
  readonly count: number
  readonly encode: (writer: ByteWriter, most: number) => void
}

interface QueuePorts {
  readonly maps: Required<Pick<Maps, 'time'>>
  readonly sizes?: PieceSizes | undefined
  /** A file whose content survives when this process is killed together with its node. */
  readonly notes?: NoteFile | undefined
  readonly sharedNotes?: SharedNotes | undefined
}

export class NativeQueues implements Queues, QueueAdmin, Messages, FlowFacet {
  readonly #router: Router
  readonly #maps: QueuePorts['maps']
  readonly #rules: QueueRuleBook
  readonly #sender: Sender
  readonly #prepareTopic: EffectPorts['prepareTopic']
  readonly #effects: EffectParts
  readonly transactions: NativeTransactions
  readonly #flows: Flows
  readonly #results: ResultWaits
  readonly schedules: NativeSchedules
  readonly #large: LargePayloads
  readonly #startReports: StartReports
  /**
   * Settles when the losses of the previous process were reported. Consumers wait for this, so that messages that
   * killed that process have a counted attempt.
   */
  #lossesReported: Promise<void> | undefined
  #ownNotes: Notes | undefined
  /** Takes over the notes of the data directory, when this program has started its node. */
  readonly keepNotes: (file: NoteFile) => void

  constructor(router: Router, ports: QueuePorts, prepareTopic: EffectPorts['prepareTopic']) {
    this.#router = router
    this.#maps = ports.maps
    this.#prepareTopic = prepareTopic
    const { sharedNotes = {} } = ports
    this.#startReports = new StartReports(router, sharedNotes)
    this.keepNotes = (file) => {
      this.#ownNotes = new Notes(file, router)
      sharedNotes.notes = this.#ownNotes
      this.#lossesReported = reportLosses(this.#ownNotes, router)
    }
    if (ports.notes !== undefined) this.keepNotes(ports.notes)
    this.#rules = new QueueRuleBook(router)
    const rules = this.#rules
    this.#large = new LargePayloads(router, ports.sizes)
    this.#sender = new Sender({ router, rules, large: this.#large })
    this.#effects = new EffectParts({ router, rules, sender: this.#sender, prepareTopic })
    this.transactions = new NativeTransactions(router, this.#effects)
    this.schedules = new NativeSchedules(router, rules)
    this.#results = new ResultWaits(router)
    this.#flows = new Flows({ router, rules, effects: this.#effects })
  }

  /** Gives all shards the rules of the target of a feed. */
  async prepareTarget(target: MapFeed['to'], options: CallOptions): Promise<void> {
    await (target.kind === 'queue' ? this.#rules.current(target, options) : this.#prepareTopic(target, options))
  }

  /** Closes the notes: the application closes the driver, so the running handlers have not killed the process. */
  close(): void {
    this.#ownNotes?.close()
  }

  async sendFlow(flow: OutgoingFlow, options: CallOptions): Promise<Sent> {
    return sentOf(await this.#flows.send(flow, options))
  }

  async children(queue: string, id: string, options: CallOptions): Promise<readonly (Uint8Array | undefined)[]> {
    return this.#flows.children(queue, await this.#place(id, options), options)
  }

  async outcomes(queue: string, id: string, options: CallOptions): Promise<readonly (EndOfChild | undefined)[]> {
    return this.#flows.outcomes(queue, await this.#place(id, options), options)
  }

  async result(queue: string, id: string, options: CallOptions): Promise<Uint8Array | undefined> {
    const place = await this.#place(id, options)
    const inspect = async (call: CallOptions): Promise<InspectedMessage | undefined> => {
      const answer = await this.#askInspect(queue, place, call)
      const found = decodeInspect(answer)
      if (decodeCommandReply(answer).revision === WAS_REMOVED) throw removedMessage(queue, id)
      return found && present(found, place.shard)
    }
    return this.#results.wait({ ...place, queue, id, inspect }, options)
  }

  send(queue: NamedQueue, message: OutgoingMessage, options: FencedOptions): Promise<Sent> {
    return this.#sender.send(queue, message, options)
  }

  consume(queue: NamedQueue, options: ConsumeOptions): AsyncIterable<Delivered> {
    const parts = {
      router: this.#router,
      effects: this.#effects,
      large: this.#large,
      holds: new Holds(this.#router),
      startReports: this.#startReports,
      // Sends the queue's rules again: a process that only consumes does not notice that the queue was deleted.
      prepare: async () => {
        await this.#lossesReported
        this.#rules.renew(queue.name)
        return this.#rules.prepare(queue, ENDLESS)
      },
    }
    return { [Symbol.asyncIterator]: () => new Consumption(queue.name, options, parts).feed }
  }

  stats(queue: string, options: CallOptions): Promise<QueueStats> {
    return this.keyStats(queue, undefined, options)
  }

  async keyStats(queue: string, key: string | undefined, options: CallOptions): Promise<QueueStats> {
    const [all, consumers] = await Promise.all([this.#stats(queue, options, key), this.#consumers({ queue }, options)])
    return sumOf(all, consumers, this.#router.clock.wallTime())
  }

  async hasRate(name: string, options: CallOptions): Promise<boolean> {
    return hasRate((await this.#rules.prepare({ name }, options)).rules)
  }

  async overview(options: CallOptions): Promise<readonly NamedQueueStats[]> {
    const request = this.#router.bodies.write((writer) => writeConsumersRequest(writer, { queue: '' }))
    const consumers = await this.#everywhere(CONSUMERS, request, options)
    return readOverview(this.#router, consumers.flat(), options)
  }

  async *peek(
    queue: string,
    state: 'waiting' | 'delayed' | 'dead',
    { limit, after: last, key, isAfterKey, ...options }: CallOptions & PeekRange,
  ): AsyncIterable<InspectedMessage> {
    const groups = await this.#router.whenReady(options)
    const begin = last === undefined ? { shard: 0, number: 0 } : readMessageId(last, groups.length)
    let left = limit
    const end = isAfterKey === true ? begin.shard + 1 : groups.length
    for (let { shard } = begin; shard < end; shard++) {
      for (let after = shard === begin.shard ? begin.number : 0; left > 0;) {
        const page = { after, limit: Math.min(left, PAGE_LIMIT), key }
        const value = this.#router.bodies.write((writer) => encodePeek(writer, queue, state, page))
        const messages = decodePeek(await this.#router.submit(new Operation(ASK, { shard, value }), options))
        for (const message of messages) yield present(message, shard)
        left -= messages.length
        const newest = messages.at(-1)
        if (newest === undefined) break
        after = newest.id
      }
    }
  }

  /** All shards follow the cluster's time, so that of any key will do. */
  time(queue: string, options: CallOptions): Promise<number | undefined> {
    return this.#maps.time('troupe/time', queue, options)
  }

  async *held(queue: string, { limit, after, ...options }: CallOptions & PeekRange): AsyncIterable<InspectedMessage> {
    const groups = await this.#router.whenReady(options)
    const begin = after === undefined ? { shard: 0, number: 0 } : readMessageId(after, groups.length)
    let left = limit
    for (let { shard } = begin; shard < groups.length; shard++) {
      for (let last = shard === begin.shard ? begin.number : 0; left > 0;) {
        const range = { after: last, limit: Math.min(left, PAGE_LIMIT) }
        const page = await askHeld(this.#router, { queue, shard }, range, options)
        const found = await allEnded(page.map(({ number }) => this.#read(queue, { shard, number }, options)))
        for (const [at, message] of found.entries()) {
          // Skip a message that was settled meanwhile.
          if (message?.state !== 'leased' || page[at] === undefined) continue
          yield { ...message, holder: page[at].holder }
          left--
        }
        const newest = page.at(-1)
        if (newest === undefined) break
        last = newest.number
      }
    }
  }

  async find(queue: string, deduplicationId: string, options: CallOptions): Promise<string | undefined> {
    const value = this.#router.bodies.write((writer) => encodeFind(writer, queue, deduplicationId)).slice()
    const numbers = (await this.#everywhere(ASK, value, options)).map((answer) => decodeCommandReply(answer).revision)
    // If messages in several shards have the id, the newest counts.
    const newest = Math.max(...numbers)
    return newest === 0 ? undefined : messageId(numbers.indexOf(newest), newest)
  }

  async inspect(queue: string, id: string, options: CallOptions): Promise<InspectedMessage | undefined> {
    const place = await this.#place(id, options)
    const found = await this.#read(queue, place, options)
    if (found?.state !== 'leased') return found
    const holder = await askHolder(this.#router, { ...place, queue }, options)
    return holder === undefined ? found : { ...found, holder }
  }

  async payload(queue: string, id: string, options: CallOptions): Promise<Uint8Array | undefined> {
    const place = await this.#place(id, options)
    const read = async (): Promise<InspectedMessage | undefined> => {
      const found = await this.#read(queue, place, options)
      return found?.state === 'done' ? undefined : found
    }
    const found = await read()
    const name = found && largeOf(found.headers)
    if (name === undefined) return found?.payload
    try {
      return await this.#large.fetch(name, { queue, shard: place.shard }, async () => options.signal?.throwIfAborted())
    } catch (error) {
      // The message may have been removed or replaced meanwhile.
      if (!(error instanceof PieceMissing) || largeOf((await read())?.headers ?? {})?.upload === name.upload)
        throw error
      return this.payload(queue, id, options)
    }
  }

  async move(queue: string, id: string, { dueAt }: { readonly dueAt: number }, options: CallOptions): Promise<boolean> {
    const { shard, number } = await this.#place(id, options)
    const due = Math.max(0, Math.round(dueAt * 1000))
    const value = this.#router.bodies.write((writer) => encodeMove(writer, { queue, id: number }, '', due))
    try {
      return (await this.#router.submit(new Operation(MOVE, { shard, value }), options)).status === 'ok'
    } catch (error) {
      throw isTroupeError(error, 'CONFLICT') ? movedBeyondTtl(queue, id) : error
    }
  }

  remove(queue: string, id: string, options: CallOptions): Promise<boolean> {
    return this.#onMessage(REMOVE, queue, id, options)
  }

  pause(queue: string, isPaused: boolean, options: CallOptions): Promise<void> {
    return this.pauseKey(queue, '', isPaused, options)
  }

  /** Tells all shards, because the shard of a key depends on the rules of its queue. */
  async pauseKey(queue: string, key: string, isPaused: boolean, options: CallOptions): Promise<void> {
    const shards = await this.#router.whenReady(options)
    if (key !== '' && this.#router.sessions.level < LEVEL_0_6) throw tooOld('pauses and resumes keys', '0.6.0')
    const value = this.#router.bodies.write((writer) => encodePause(writer, queue, isPaused, key))
    await inSteps((step) =>
      allEnded(shards.map((_, shard) => step(this.#router.submit(new Operation(PAUSE, { shard, value }), options)))),
    )
  }

  purge(queue: string, what: 'waiting' | 'dead' | 'all', options: CallOptions): Promise<number> {
    return this.purgeKey(queue, undefined, what, options)
  }

  async purgeKey(
    queue: string,
    key: string | undefined,
    what: 'waiting' | 'dead' | 'all',
    options: CallOptions,
  ): Promise<number> {
    const encode = (writer: ByteWriter, most: number): void => {
      encodePurge(writer, queue, what, most)
      if (key !== undefined) writer.text(key)
    }
    const slices = (await this.#stats(queue, options, key)).map(({ waiting, delayed, leased, dead }, shard) => {
      const living = what === 'dead' ? 0 : waiting + delayed + leased
      // A shard without messages of the key may have its results.
      const least = what === 'all' && key !== undefined ? 1 : 0
      return { shard, count: Math.max(least, living + (what === 'waiting' ? 0 : dead)), encode }
    })
    return this.#inSlices(key === undefined ? PURGE : PURGE_KEY, slices, options)
  }

  async delete(queue: string, options: CallOptions): Promise<number> {
    const consumers = await this.#consumers({ queue, awaitsConsumers: true }, options)
    const schedules = await this.schedules.count(queue, options)
    checkUnused(`queue '${queue}'`, { consumers: consumers.length, schedules })
    const shards = await this.#router.whenReady(options)
    const encode = (writer: ByteWriter, most: number): void => encodeDelete(writer, queue, most)
    const slices = shards.map((_, shard) => ({ shard, count: Number.POSITIVE_INFINITY, encode }))
    const deleted = await this.#inSlices(DELETE, slices, options)
    this.#rules.forget(queue)
    this.#router.meters?.deleted('queue', queue)
    return deleted
  }

  /** Sends dead letters back shard by shard, so that never more than the limit are sent back. */
  async redrive(queue: string, filter: RedriveFilter, options: CallOptions): Promise<number> {
    if ('ids' in filter) return this.#revive(queue, filter.ids, options)
    const groups = await this.#router.whenReady(options)
    const { limit, reason = '' } = filter
    const encode = (writer: ByteWriter, most: number): void => encodeRedrive(writer, queue, most, reason)
    return inSteps(async (step) => {
      let count = 0
      for (let shard = 0; shard < groups.length && count < limit; shard++) {
        count += await this.#sliceBySlice(REDRIVE, { shard, count: limit - count, encode }, step, options)
      }
      return count
    })
  }

  async forget(
    queue: string,
    letters: readonly InspectedMessage[],
    options: CallOptions & { readonly to?: NamedQueue },
  ): Promise<number> {
    await this.#router.whenReady(options)
    const ends = await inSteps((step) => allEnded(letters.map((letter) => step(this.#forget(queue, letter, options)))))
    return ends.filter((isDone) => isDone).length
  }

  async reportDeaths(notices: NamedQueue, options: CallOptions): Promise<void> {
    await this.#router.whenReady(options)
    await this.#rules.prepare(notices, options)
  }

  /** Deletes or moves a dead letter. Returns whether it still was one. */
  async #forget(
    queue: string,
    letter: InspectedMessage,
    { to, ...options }: CallOptions & { readonly to?: NamedQueue },
  ): Promise<boolean> {
    const router = this.#router
    const { shard, number } = readMessageId(letter.id, router.shards.length)
    const encode = (writer: ByteWriter): void => {
      encodeMessageId(writer, queue, number)
      writer.u53(Math.round((letter.diedAt ?? 0) * 1000))
    }
    if (to === undefined) return (await router.ask(FORGET, shard, options, encode)).status === 'ok'
    // A payload that is stored in pieces belongs to its shard, so its message cannot be moved.
    if (letter.headers[LARGE_HEADER] !== undefined) return false
    const send = await this.#effects.sendPart(to, movedMessage(letter), shard, options)
    const value = router.bodies.transaction([{ kind: QUEUE_COMMAND.forget, encode }, send])
    try {
      await router.submit(new Operation(TRANSACTION, { shard, value }), options)
      return true
    } catch (error) {
      if (isTroupeError(error, 'FENCED')) return false
      throw error
    }
  }

  async queues(options: CallOptions): Promise<readonly NamedQueue[]> {
    const names = new Set(await readList(this.#router, QUEUES, options))
    return [...names].sort().map((name) => ({ name }))
  }

  async #revive(queue: string, ids: readonly string[], options: CallOptions): Promise<number> {
    const ends = await inSteps((step) => allEnded(ids.map((id) => step(this.#onMessage(REVIVE, queue, id, options)))))
    return ends.filter((end) => end).length
  }

  async #onMessage(verb: Verb<Done>, queue: string, id: string, options: CallOptions): Promise<boolean> {
    const { shard, number } = await this.#place(id, options)
    const { status } = await this.#router.ask(verb, shard, options, (writer) => encodeMessageId(writer, queue, number))
    return status === 'ok'
  }

  async #read(queue: string, place: Place, options: CallOptions): Promise<InspectedMessage | undefined> {
    const found = decodeInspect(await this.#askInspect(queue, place, options))
    return found && present(found, place.shard)
  }

  #askInspect(queue: string, { shard, number }: Place, options: CallOptions): Promise<Uint8Array> {
    return this.#router.ask(ASK, shard, options, (writer) => encodeInspect(writer, queue, number))
  }

  /** Runs a command slice by slice, in all shards in parallel. Returns how many messages it has changed. */
  async #inSlices(verb: Verb<Done>, slices: readonly Slices[], options: CallOptions): Promise<number> {
    const counts = await inSteps((step) =>
      allEnded(slices.map((slice) => this.#sliceBySlice(verb, slice, step, options))),
    )
    return counts.reduce((total, count) => total + count, 0)
  }

  /**
   * Repeats a command until it has changed `count` messages or finds no more. A single command for all messages would
   * block the shard.
   */
  async #sliceBySlice(verb: Verb<Done>, slices: Slices, step: Step, options: CallOptions): Promise<number> {
    const { shard, count, encode } = slices
    let total = 0
    while (total < count) {
      const most = Math.min(count - total, SLICE)
      const { revision } = await step(this.#router.ask(verb, shard, options, (writer) => encode(writer, most)))
      total += revision
      if (revision < most) break
    }
    return total
  }

  async #stats(queue: string, options: CallOptions, key?: string): Promise<readonly StatsAnswer[]> {
    const query = this.#router.bodies.write((writer) => encodeStats(writer, queue, key))
    return (await this.#everywhere(ASK, query, options)).map(decodeStats)
  }

  async #consumers(request: ConsumersRequest, options: CallOptions): Promise<readonly ConsumerStatus[]> {
    const value = this.#router.bodies.write((writer) => writeConsumersRequest(writer, request))
    return mergeConsumers((await this.#everywhere(CONSUMERS, value, options)).flat())
  }

  async #everywhere<Answer>(verb: Verb<Answer>, value: Uint8Array, options: CallOptions): Promise<Answer[]> {
    const groups = await this.#router.whenReady(options)
    return Promise.all(groups.map((_, shard) => this.#router.submit(new Operation(verb, { shard, value }), options)))
  }

  async #place(id: string, options: CallOptions): Promise<Place> {
    return readMessageId(id, (await this.#router.whenReady(options)).length)
  }
}

/** Converts a stored message to the form of the driver contract. */
function present({ id, time, due, died, headers, ...message }: PeekedMessage, shard: number): InspectedMessage {
  return {
    ...message,
    id: messageId(shard, id),
    headers: decodeHeaders(headers),
    sentAt: time / 1000,
    dueAt: due / 1000,
    ...(died === 0 ? {} : { diedAt: died / 1000 }),
  }
}
