/** Turns a handler's effects into a transaction with its acknowledgement. Messages for other shards use the outbox. */

import { checkInteger } from '../../../base/argument.ts'
import type { ByteWriter } from '../../../base/binary/bytes.ts'
import type { CallOptions, Effect, NamedQueue, NamedTopic, OutgoingMessage, Place } from '../../../contract/contract.ts'
import type { RangeExpectation } from '../../../contract/facet/transaction.ts'
import { parentOf } from '../../../contract/convention/flow.ts'
import { partitionOf } from '../../../contract/convention/topic.ts'
import { checkChildResult } from '../../../contract/errors.ts'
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
import { type Commit, Commits } from '../commit/commits.ts'
import { isKeyEffect, type KeyEffect, stored } from '../commit/keys.ts'
import { changePart } from '../route/parts.ts'
import type { Router } from '../route/router.ts'
import type { QueueRuleBook } from './rules.ts'
import { type Sender, sendCommand, skewOf } from './sending.ts'

export interface EffectPorts {
  readonly router: Router
  readonly rules: QueueRuleBook
  readonly sender: Sender
  /** Waits until all shards know the topic's rules. */
  prepareTopic(topic: NamedTopic, options: CallOptions): Promise<void>
}

export class EffectParts {
  readonly commits: Commits
  readonly #ports: EffectPorts

  constructor(ports: EffectPorts) {
    this.#ports = ports
    this.commits = new Commits(ports.router)
  }

  /** Divides the effects on keys between this hash shard and all others. Undefined if the shard has all keys. */
  across(effects: readonly (Effect | KeyEffect | RangeExpectation)[], home: number): Commit | undefined {
    if (!effects.some((effect) => this.#isForeign(effect, home))) return undefined
    const keyed = effects.filter(isKeyEffect)
    const own = keyed.filter((effect) => !this.#isForeign(effect, home))
    return { home, own, foreign: keyed.filter((effect) => this.#isForeign(effect, home)).map(stored) }
  }

  #isForeign(effect: Effect | KeyEffect | RangeExpectation, home: number): boolean {
    return isKeyEffect(effect) && this.#ports.router.shardOf(effect.map, effect.key) !== home
  }

  /**
   * Returns the parts of the transaction in the message's shard. The acknowledgement is the last one, so the
   * transaction returns its status and number.
   */
  async partsOf(
    effects: readonly Effect[],
    name: MessageName,
    shard: number,
    options: CallOptions,
  ): Promise<readonly Part[]> {
    checkInteger('the number of effects', effects.length, 0, PARTS_LIMIT - 1)
    const parts: Part[] = []
    for (const effect of effects)
      if (!this.#isForeign(effect, shard)) parts.push(await this.#partOf(effect, name, shard, options))
    const acknowledge = (writer: ByteWriter): void => encodeMessageId(writer, name.queue, name.id)
    return [...parts, { kind: QUEUE_COMMAND.acknowledge, encode: acknowledge }]
  }

  /** Returns a key of the shard that keeps a message or record with a key. */
  async placeOf(effect: SentEffect, options: CallOptions): Promise<Place> {
    if (effect.type === 'publish')
      return { map: effect.topic.name, key: String(partitionOf(effect.key, effect.topic.rules.partitions)) }
    const queue = await this.#ports.rules.current(effect.queue, options)
    return { map: queue.name, key: this.#ports.sender.isSingle(queue) ? '' : effect.message.key }
  }

  /** Encodes a message that is sent in the same transaction as changes of a shard. */
  async sendPart(name: NamedQueue, message: OutgoingMessage, shard: number, options: CallOptions): Promise<Part> {
    const queue = await this.#ports.rules.current(name, options)
    const skew = skewOf(this.#ports.router, message)
    if (skew !== undefined) throw skew
    const encode = (writer: ByteWriter): void => encodeSend(writer, sendCommand(queue, message))
    const isAnywhere = message.key === '' && message.deduplication === undefined && !queue.rules.single
    const target = isAnywhere ? shard : this.#ports.sender.shardOf(queue, message)
    const part = { kind: QUEUE_COMMAND.send, encode }
    return target === shard ? part : emitPart(target, part)
  }

  /**
   * Encodes a message or record that is sent in a transaction without a delivered message.
   *
   * @param number spreads records without a key over partitions
   */
  sentPart(
    effect: SentEffect,
    { place, number }: { readonly place: Place; readonly number: number },
    options: CallOptions,
  ): Promise<Part> {
    const { map, key } = place
    return this.#partOf(effect, { queue: map, id: number }, this.#ports.router.shardOf(map, key), options)
  }

  async #partOf(effect: Effect, name: MessageName, shard: number, options: CallOptions): Promise<Part> {
    switch (effect.type) {
      case 'set':
      case 'delete':
        return changePart(effect)
      case 'result':
        return {
          kind: QUEUE_COMMAND.result,
          encode: (writer) => encodeResult(writer, name, effect.keep, effect.value),
        }
      case 'send':
        return this.sendPart(effect.queue, effect.message, shard, options)
      case 'arrive':
        return arrivePart(effect, name, shard)
      case 'publish':
        return this.#publishPart(effect, name, shard, options)
    }
  }

  async #publishPart(effect: PublishEffect, { id }: MessageName, shard: number, options: CallOptions): Promise<Part> {
    const { router } = this.#ports
    const { key, headers, payload } = effect
    const { name: topic, rules } = effect.topic
    await this.#ports.prepareTopic(effect.topic, options)
    // A record without a key goes to a partition by the id of its message.
    const partition = key === '' ? id % rules.partitions : partitionOf(key, rules.partitions)
    const encode = (writer: ByteWriter): void => encodePublish(writer, { topic, partition, key, headers, payload })
    const target = router.shardOf(topic, String(partition))
    const part = { kind: TOPIC_COMMAND.publish, encode }
    return target === shard ? part : emitPart(target, part)
  }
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
