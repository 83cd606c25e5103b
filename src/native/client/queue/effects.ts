/**
 * Turns effects into the parts of a transaction. A message for another shard uses the outbox, unless it must keep its order:
 * that shard then takes part in the commit.
 */

import { checkInteger } from '../../../base/argument.ts'
import type { ByteWriter } from '../../../base/binary/bytes.ts'
import { isRanged } from '../../../base/key/ranged-name.ts'
import type {
  CallOptions,
  Effect,
  NamedQueue,
  NamedTopic,
  OutgoingMessage,
  Place,
  RangeExpectation,
} from '../../../contract/contract.ts'
import { parentOf } from '../../../contract/convention/flow.ts'
import { placeFrom } from '../../../contract/convention/spread.ts'
import { partitionOf } from '../../../contract/convention/topic.ts'
import { checkChildResult } from '../../../contract/errors.ts'
import type { Order } from '../../format/command/intent.ts'
import {
  encodeArrive,
  encodeMessageId,
  encodeResult,
  encodeSend,
  type MessageName,
  QUEUE_COMMAND,
} from '../../format/command/queue.ts'
import { encodePublish, TOPIC_COMMAND } from '../../format/command/topic.ts'
import { emitPart, PARTS_LIMIT, type Part } from '../../format/command/transaction.ts'
import { type Commit, Commits, type OrderedMessage } from '../commit/commits.ts'
import { isKeyEffect, type KeyEffect, stored } from '../commit/keys.ts'
import { changePart } from '../route/parts.ts'
import type { Router } from '../route/router.ts'
import type { QueueRuleBook, RuledQueue } from './rules.ts'
import { type Sender, sendCommand } from './sending.ts'

export interface EffectPorts {
  readonly router: Router
  readonly rules: QueueRuleBook
  readonly sender: Sender
  /** Waits until all shards know the topic's rules. */
  prepareTopic(topic: NamedTopic, options: CallOptions): Promise<void>
}

/** A message or record, with the shard that stores it. */
interface Addressed extends Omit<OrderedMessage, 'order'> {
  /** Undefined if it keeps no order. */
  readonly order: Order | undefined
}

/** A transaction that is being encoded. */
export interface Draft {
  readonly home: number
  /** The parts of the home. */
  readonly parts: Part[]
  readonly messages: OrderedMessage[]
  /** Whether messages and records without an order avoid the outbox too, so that reads wait for them. */
  readonly holdsAll?: boolean
}

/** An empty key holds nothing. */
const NO_ORDER: Order = { kind: 'queue', name: '', key: '' }

export class EffectParts {
  readonly commits: Commits
  readonly #ports: EffectPorts

  constructor(ports: EffectPorts) {
    this.#ports = ports
    this.commits = new Commits(ports.router)
  }

  /** Divides the effects on keys between the home and all other shards. */
  commitOf(
    effects: readonly (Effect | KeyEffect | RangeExpectation)[],
    { home, parts, messages }: Draft,
    { fence, settles = false }: Pick<Commit, 'fence' | 'settles'> = {},
  ): Commit {
    const own: KeyEffect[] = []
    const foreign: KeyEffect[] = []
    const ranges: RangeExpectation[] = []
    for (const effect of effects) {
      if (effect.type === 'expectRange') ranges.push(effect)
      if (!isKeyEffect(effect)) continue
      if (this.#isForeign(effect, home)) foreign.push(stored(effect))
      else own.push(effect)
    }
    return { home, parts, messages, own, foreign, ranges, fence, settles, turn: undefined }
  }

  /** Whether no other shard takes part in a transaction. */
  isAtHome(effects: readonly (Effect | KeyEffect | RangeExpectation)[], { home, messages }: Draft): boolean {
    return messages.every(({ shard }) => shard === home) && !effects.some((effect) => this.#isForeign(effect, home))
  }

  #isForeign(effect: Effect | KeyEffect | RangeExpectation, home: number): boolean {
    if (effect.type === 'expectRange') return isRanged(effect.map) || this.#ports.router.shards.length > 1
    return isKeyEffect(effect) && this.#ports.router.shardOf(effect.map, effect.key) !== home
  }

  /**
   * Encodes the transaction of a handler, whose home is the message's shard. The acknowledgement is the last part, so the
   * transaction returns its status and number.
   */
  async draftOf(effects: readonly Effect[], name: MessageName, home: number, options: CallOptions): Promise<Draft> {
    checkInteger('the number of effects', effects.length, 0, PARTS_LIMIT - 1)
    const draft: Draft = { home, parts: [], messages: [] }
    for (const effect of effects) {
      if (effect.type === 'send' || effect.type === 'publish') await this.addSent(draft, effect, name.id, options)
      else if (!this.#isForeign(effect, home)) draft.parts.push(partOf(effect, name, home))
    }
    const acknowledge = (writer: ByteWriter): void => encodeMessageId(writer, name.queue, name.id)
    draft.parts.push({ kind: QUEUE_COMMAND.acknowledge, encode: acknowledge })
    return draft
  }

  /** Returns a key of the shard that keeps a message or record with a key. */
  async placeOf(effect: SentEffect, options: CallOptions): Promise<Place> {
    if (effect.type === 'publish')
      return { map: effect.topic.name, key: String(partitionOf(effect.key, effect.topic.rules.partitions)) }
    const queue = await this.#ports.rules.current(effect.queue, options)
    return { map: queue.name, key: this.#ports.sender.isSingle(queue) ? '' : effect.message.key }
  }

  /** Encodes a message that is sent in the same transaction as changes of a shard. It passes the outbox if it must. */
  async sendPart(queue: NamedQueue, message: OutgoingMessage, home: number, options: CallOptions): Promise<Part> {
    const { shard, part } = await this.#addressMessage({ type: 'send', queue, message }, home, options)
    return shard === home ? part : emitPart(shard, part)
  }

  /**
   * Adds a message or record to a transaction.
   *
   * @param number spreads records without a key over partitions
   */
  async addSent(draft: Draft, effect: SentEffect, number: number, options: CallOptions): Promise<void> {
    const { home, parts, messages } = draft
    const {
      shard,
      part,
      order = draft.holdsAll === true ? NO_ORDER : undefined,
    } = await (effect.type === 'send'
      ? this.#addressMessage(effect, home, options)
      : this.#addressRecord(effect, number, options))
    const isHeld = order !== undefined
    if (isHeld) messages.push({ shard, part, order })
    if (shard === home) parts.push(part)
    else if (!isHeld) parts.push(emitPart(shard, part))
  }

  async #addressMessage(
    { queue: name, message, isLoose }: Extract<Effect, { type: 'send' }>,
    home: number,
    options: CallOptions,
  ): Promise<Addressed> {
    const queue = await this.#ports.rules.current(name, options)
    const { key } = message
    const encode = (writer: ByteWriter): void => encodeSend(writer, sendCommand(queue, message))
    const isAnywhere = key === '' && message.deduplication === undefined && !queue.rules.single
    return {
      shard: isAnywhere ? home : this.#ports.sender.shardOf(queue, message),
      part: { kind: QUEUE_COMMAND.send, encode },
      order: isLoose === true ? undefined : orderOf(queue, key),
    }
  }

  async #addressRecord(effect: PublishEffect, number: number, options: CallOptions): Promise<Addressed> {
    const { key, headers, payload } = effect
    const { name: topic, rules } = effect.topic
    await this.#ports.prepareTopic(effect.topic, options)
    const partition =
      key === ''
        ? placeFrom(number, rules.partitions, this.#ports.router.avoidsIn(topic))
        : partitionOf(key, rules.partitions)
    const encode = (writer: ByteWriter): void => encodePublish(writer, { topic, partition, key, headers, payload })
    return {
      shard: this.#ports.router.shardOf(topic, String(partition)),
      part: { kind: TOPIC_COMMAND.publish, encode },
      order: key === '' || effect.isLoose === true ? undefined : { kind: 'topic', name: topic, key },
    }
  }
}

/**
 * Returns the order that a message with this key keeps; undefined for none. A key with a limit keeps one too: in an
 * outbox, the message of a full key would hold up those of other keys.
 */
export function orderOf({ name, rules }: RuledQueue, key: string): Order | undefined {
  return key === '' || (rules.order === 'none' && rules.keyLimit === undefined)
    ? undefined
    : { kind: 'queue', name, key }
}

function partOf(effect: Exclude<Effect, SentEffect>, name: MessageName, shard: number): Part {
  if (effect.type === 'arrive') return arrivePart(effect, name, shard)
  if (effect.type !== 'result') return changePart(effect)
  return { kind: QUEUE_COMMAND.result, encode: (writer) => encodeResult(writer, name, effect.keep, effect.value) }
}

export type SentEffect = Extract<Effect, { type: 'send' | 'publish' }>
type PublishEffect = Extract<Effect, { type: 'publish' }>

/**
 * Makes the part that brings a flow the result of its child. The header says which flow gets it. A made-up header is
 * treated like that of a flow that is gone.
 */
function arrivePart({ parent, value }: Extract<Effect, { type: 'arrive' }>, name: MessageName, shard: number): Part {
  checkChildResult(value)
  const target = parentOf(parent) ?? { shard, queue: name.queue, flow: parent, child: 0 }
  const part = { kind: QUEUE_COMMAND.arrive, encode: (writer: ByteWriter) => encodeArrive(writer, target, value) }
  return target.shard === shard ? part : emitPart(target.shard, part)
}
