/** Stores the items of one call of `load`: finds the shard of each, and sends them in a few large commands. */

import { ByteWriter } from '../../../base/binary/bytes.ts'
import { PARENT_HEADER } from '../../../base/binary/headers.ts'
import { CronTimes } from '../../../base/calendar/cron.ts'
import { appendTo } from '../../../base/collection/lists.ts'
import { TroupeError } from '../../../base/error.ts'
import { isRanged } from '../../../base/key/ranged-name.ts'
import { randomId } from '../../../base/random.ts'
import { allEnded } from '../../../call/steps.ts'
import type {
  CallOptions,
  MovedItem,
  MovedKey,
  MovedMessage,
  MovedParent,
  MovedQueue,
} from '../../../contract/contract.ts'
import { headerOf } from '../../../contract/convention/flow.ts'
import { COMMAND, decodeCommandReply, STATUS } from '../../format/command/command.ts'
import { placeOfLock } from '../../format/command/lease.ts'
import { BARRED } from '../../format/command/map-mark.ts'
import { LOAD_PART, MIGRATION_COMMAND } from '../../format/command/migration.ts'
import {
  decodeSettingsAnswer,
  encodeConfigure,
  encodePause,
  QUEUE_COMMAND,
  QUEUE_QUERY,
} from '../../format/command/queue.ts'
import { encodeTopicConfigure, GROUP_MAP, TOPIC_COMMAND } from '../../format/command/topic.ts'
import { beginPart, endPart, PARTS_LIMIT, type Part } from '../../format/command/transaction.ts'
import { feedPart } from '../map/feeds.ts'
import { keyIn } from '../map/hash-ranges.ts'
import { despiteMoves } from '../map/ranged.ts'
import type { Content, Destination, LargePayloads } from '../queue/large.ts'
import { commandVerb, type Done } from '../route/body.ts'
import { refusal } from '../route/failure.ts'
import { Operation, type Verb } from '../route/operation.ts'
import type { Router } from '../route/router.ts'
import { overtaken } from './marking.ts'
import { askFlow } from './messages.ts'
import {
  childEndPart,
  floorPart,
  groupParts,
  holdParts,
  type ItemOf,
  keyPart,
  type Links,
  messagePart,
  namePart,
  partitionPart,
  recordPart,
  schedulePart,
  windowPart,
} from './parts.ts'
import type { MigrationShards } from './shards.ts'

/** The length at which a command ends. A longer one would hold up its shard. */
const COMMAND_BYTES = 256 * 1024

const LOAD: Verb<Done> = {
  ...commandVerb(MIGRATION_COMMAND.load),
  decode(bytes, { shard, receipt }): Done {
    const { status, revision } = decodeCommandReply(bytes)
    if (status === 'ok') return { status, revision, shard, receipt }
    if (status === 'fenced') throw overtaken()
    throw status === 'conflict' ? failureOf(revision) : refusal(status, revision)
  },
}

export interface LoadPorts {
  readonly shards: MigrationShards
  readonly large: LargePayloads
}

/** The shard of a flow, and the name by which its children know it. */
interface FlowPlace {
  readonly shard: number
  readonly name: string
}

export class Load {
  readonly #ports: LoadPorts
  readonly #router: Router
  readonly #options: CallOptions & { readonly step: number }
  /** The parts for each hash shard that were not sent yet, and the keys for range shards. */
  #parts = new Map<number, Part[]>()
  #rangedKeys: MovedKey[] = []
  /** The highest revision of the keys so far. */
  #floor = 0n
  /** Whether each queue keeps all its messages in one shard. */
  readonly #singles = new Map<string, boolean>()
  /** The flows of the items, and those that they name as parents; undefined for one that is gone. */
  readonly #flows = new Map<string, FlowPlace | undefined>()
  /** The shard of the last message, where its successor belongs. */
  #last: { readonly message: MovedMessage; readonly shard: number } | undefined
  #cursor: number

  constructor(ports: LoadPorts, options: CallOptions & { readonly step: number }) {
    this.#ports = ports
    this.#router = ports.shards.router
    this.#options = options
    this.#cursor = randomId(this.#router.random) % 2 ** 20
  }

  async run(items: readonly MovedItem[]): Promise<void> {
    await this.#learn(items)
    // Even a call without items finds out whether its step still counts.
    if (items.length === 0) this.#add(0, [floorPart(0n)])
    for (const item of items) {
      const slow = this.#take(item)
      if (slow !== undefined) await slow
    }
    await this.#flush()
  }

  /** Asks for the rules of the queues, and for the places of the parents that earlier calls have stored. */
  async #learn(items: readonly MovedItem[]): Promise<void> {
    const queues = new Set<string>()
    const parents = new Map<string, MovedParent>()
    for (const item of items) {
      if ('queue' in item) queues.add(item.queue)
      if (item.type === 'message') for (const parent of item.parents) parents.set(flowKey(parent), parent)
    }
    await Promise.all([
      ...Array.from(queues, (queue) => this.#learnRules(queue)),
      ...Array.from(parents.values(), (parent) => this.#learnFlow(parent)),
    ])
  }

  async #learnRules(queue: string): Promise<void> {
    const shard = this.#router.shardOf(queue, '')
    const answer = await this.#ports.shards.ask(QUEUE_QUERY.settings, shard, this.#options, (writer) =>
      writer.text(queue),
    )
    this.#singles.set(queue, decodeSettingsAnswer(answer).single)
  }

  async #learnFlow(parent: MovedParent): Promise<void> {
    const ask = (shard: number): Promise<string> =>
      askFlow(this.#ports.shards, { queue: parent.queue, name: parent.flow, shard }, this.#options)
    const names = await Promise.all(this.#router.shards.map(ask))
    const places = names.map((name, shard) => ({ name, shard }))
    this.#flows.set(
      flowKey(parent),
      places.find(({ name }) => name !== ''),
    )
  }

  /** Notes the parts of an item. Returns a promise if the item needs commands of its own. */
  #take(item: MovedItem): Promise<void> | undefined {
    const router = this.#router
    if (item.type === 'message') return this.#message(item)
    if (item.type === 'drop') return this.#drop(item)
    if (item.type === 'floor') return this.#everywhere(floorPart(item.number))
    if (item.type === 'key') this.#key(item)
    else if (item.type === 'queue') this.#queue(item)
    else if (item.type === 'window') this.#window(item)
    else if (item.type === 'schedule') this.#schedule(item)
    else if (item.type === 'topic') this.#topic(item)
    else if (item.type === 'record') this.#add(router.shardOf(item.topic, String(item.partition)), [recordPart(item)])
    else if (item.type === 'partition') this.#partition(item)
    else if (item.type === 'group')
      this.#add(router.shardOf(GROUP_MAP, `${item.topic}/${item.group}`), groupParts(item))
    else if (item.type === 'feed') this.#addToAll([feedPart(item.map, item.feed, router.shards.length)])
    else if (item.type === 'unlock') this.#addToAll([{ kind: LOAD_PART.unlock, encode(): void {} }])
    else {
      const { map, key } = placeOfLock(item.name)
      this.#add(router.shardOf(map, key), holdParts(item, randomId(router.random)))
    }
    return undefined
  }

  #key(item: MovedKey): void {
    if (item.revision > this.#floor) this.#floor = item.revision
    if (isRanged(item.map)) this.#rangedKeys.push(item)
    else appendTo(this.#parts, this.#router.shardOf(item.map, item.key), keyPart(item))
  }

  #queue({ name, rules, isPaused, pausedKeys = [] }: MovedQueue): void {
    this.#singles.set(name, rules?.single === true)
    this.#addToAll([namePart(LOAD_PART.dropQueue, name)])
    if (rules !== undefined)
      this.#addToAll([{ kind: QUEUE_COMMAND.configure, encode: (writer) => encodeConfigure(writer, name, rules) }])
    this.#addToAll([{ kind: QUEUE_COMMAND.pause, encode: (writer) => encodePause(writer, name, isPaused) }])
    for (const key of pausedKeys)
      this.#addToAll([{ kind: QUEUE_COMMAND.pause, encode: (writer) => encodePause(writer, name, true, key) }])
  }

  #message(message: MovedMessage): Promise<void> | undefined {
    const { queue, flow } = message
    const shard = this.#shardOf(message)
    this.#last = { message, shard }
    const name = flow === undefined ? '' : `${flow.name}\0${randomId(this.#router.random)}`
    if (flow !== undefined) this.#flows.set(flowKey({ queue, flow: flow.name }), { shard, name })
    const [first, ...parents] = message.parents.flatMap((parent) => {
      const place = this.#flows.get(flowKey(parent))
      return place === undefined ? [] : headerOf({ ...parent, shard: place.shard, flow: place.name })
    })
    const headers = first === undefined ? message.headers : { ...message.headers, [PARENT_HEADER]: first }
    const ends = (flow?.ends ?? []).flatMap((end, child) =>
      end ? childEndPart({ queue, flow: name, child }, end) : [],
    )
    const partsOf = (links: Pick<Links, 'headers' | 'large'>): readonly Part[] => [
      messagePart(message, { flow: name, parents, ...links }),
      ...ends,
    ]
    const content = { headers, payload: message.payload, deduplication: undefined }
    if (this.#ports.large.isLarge(content)) return this.#upload(content, { queue, shard }, partsOf)
    this.#add(shard, partsOf({ headers }))
    return undefined
  }

  async #upload(
    content: Content,
    to: Destination,
    partsOf: (links: Pick<Links, 'headers' | 'large'>) => readonly Part[],
  ): Promise<void> {
    await this.#flush()
    // The timeout is for each command, not for the whole payload.
    const { timeout: _, ...untimed } = this.#options
    await this.#ports.large.send(content, to, untimed, ({ headers }, large) =>
      this.#send(to.shard, partsOf({ headers, large })),
    )
  }

  /** Chooses the shard as a sender does, so that later messages with this key or id meet this one. */
  #shardOf({ queue, key, deduplication, flow, isSuccessor }: MovedMessage): number {
    const router = this.#router
    if (this.#singles.get(queue) === true) return router.shardOf(queue, '')
    const last = this.#last
    if (isSuccessor && last?.message.queue === queue && last.message.deduplication === deduplication) return last.shard
    const name = key || (flow?.name ?? deduplication)
    return name === undefined ? this.#cursor++ % router.shards.length : router.shardOf(queue, name)
  }

  /** Without a key, any shard may get the next message with this id. */
  #window(window: ItemOf<'window'>): void {
    const { queue, key } = window
    const isSingle = this.#singles.get(queue) === true
    if (key === '' && !isSingle) this.#addToAll([windowPart(window)])
    else this.#add(this.#router.shardOf(queue, isSingle ? '' : key), [windowPart(window)])
  }

  #schedule(schedule: ItemOf<'schedule'>): void {
    const { queue, id, rule } = schedule
    if ('cron' in rule) new CronTimes().check(rule.cron, rule.timeZone)
    this.#add(this.#router.shardOf(queue, this.#singles.get(queue) === true ? '' : id), [schedulePart(schedule)])
  }

  /** Creates the partitions too, because a shard would begin them above the offsets of the topics that it has forgotten. */
  #topic({ name, rules }: ItemOf<'topic'>): void {
    this.#addToAll([
      { kind: TOPIC_COMMAND.topicConfigure, encode: (writer) => encodeTopicConfigure(writer, name, rules) },
    ])
    for (let partition = 0; partition < rules.partitions; partition++)
      this.#partition({ topic: name, partition, first: 0n, end: 0n })
  }

  #partition(item: Omit<ItemOf<'partition'>, 'type'>): void {
    this.#add(this.#router.shardOf(item.topic, String(item.partition)), [partitionPart(item)])
  }

  #drop({ kind, name }: ItemOf<'drop'>): Promise<void> | undefined {
    if (kind === 'queue') this.#singles.set(name, false)
    const part = namePart(
      { map: COMMAND.clear, queue: LOAD_PART.dropQueue, topic: TOPIC_COMMAND.topicDelete }[kind],
      name,
    )
    if (kind === 'map' && isRanged(name)) return this.#everywhere(part)
    this.#addToAll([part])
    return undefined
  }

  /** Executes a part in the range shards too. */
  async #everywhere(part: Part): Promise<void> {
    this.#addToAll([part])
    await this.#flush()
    await this.#ports.shards.inRangeShards(this.#options, (shard) => this.#send(shard, [part]))
  }

  #addToAll(parts: readonly Part[]): void {
    for (const shard of this.#router.shards) this.#add(shard, parts)
  }

  #add(shard: number, parts: readonly Part[]): void {
    for (const part of parts) appendTo(this.#parts, shard, part)
  }

  async #flush(): Promise<void> {
    const [parts, keys] = [this.#parts, this.#rangedKeys]
    this.#parts = new Map()
    this.#rangedKeys = []
    await allEnded([...Array.from(parts, ([shard, own]) => this.#send(shard, own)), this.#sendRanged(keys)])
  }

  /** Finds the shards anew for the keys that are left, if some of them have moved. */
  async #sendRanged(keys: readonly MovedKey[]): Promise<void> {
    if (keys.length === 0) return
    const router = this.#router
    await this.#ports.shards.ranged.whenReady(this.#options)
    const left = new Map(keys.map((key) => [keyPart(key), key]))
    await despiteMoves(router, this.#options, () => {
      const byShard = new Map<number, Part[]>()
      for (const [part, key] of left) appendTo(byShard, router.shardOf(key.map, keyIn(key.map, key.key)), part)
      return allEnded(Array.from(byShard, ([shard, parts]) => this.#send(shard, parts, (part) => left.delete(part))))
    })
  }

  /** Sends one command after the other, so that none overtakes one that has failed. */
  async #send(shard: number, parts: readonly Part[], stored?: (part: Part) => void): Promise<void> {
    const floor = floorPart(this.#floor)
    for (let from = 0; from < parts.length;) {
      const { value, count } = encodeLoad(this.#options.step, [floor, ...parts.slice(from, from + PARTS_LIMIT - 1)])
      await this.#router.submit(new Operation(LOAD, { shard, value }), this.#options)
      if (stored !== undefined) for (const part of parts.slice(from, from + count - 1)) stored(part)
      from += count - 1
    }
  }
}

/** Encodes the body of a `load` with the first `count` of these parts. */
function encodeLoad(step: number, parts: readonly Part[]): { readonly value: Uint8Array; readonly count: number } {
  const writer = new ByteWriter(64 * parts.length)
  writer.u53(step)
  const countAt = writer.length
  writer.u16(0)
  let count = 0
  for (const { kind, encode } of parts) {
    if (writer.length > COMMAND_BYTES) break
    const start = beginPart(writer, kind)
    encode(writer)
    endPart(writer, start)
    count++
  }
  const value = writer.take(0)
  new DataView(value.buffer, value.byteOffset).setUint16(countAt, count, true)
  return { value, count }
}

function flowKey({ queue, flow }: Pick<MovedParent, 'queue' | 'flow'>): string {
  return `${queue}\0${flow}`
}

/** The error for a load in which a part has ended with this status. */
function failureOf(status: number): unknown {
  if (status === STATUS.unsupported) return refusal('unsupported', BARRED.converted)
  if (status === STATUS.full) return new TroupeError('FULL', 'a shard cannot keep more queues, topics, groups or locks')
  if (status === STATUS.conflict)
    return new TroupeError('CONFLICT', 'the cluster has a topic with another number of partitions: delete that first')
  return new TroupeError('INVALID_ARGUMENT', "an item is invalid, or exceeds the limits of Troupe's own engine")
}
