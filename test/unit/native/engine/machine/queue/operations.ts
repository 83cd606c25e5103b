/** Commands and queries for tests of queues. All of them use one queue in one shard. */

import { DEFAULT_QUEUE_RULES, type QueueRules } from '../../../../../../src/contract/model/rules.ts'
import { encodeRelay, encodeRelayed } from '../../../../../../src/native/engine/machine/shard/outbox.ts'
import { Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import type { CommandReply } from '../../../../../../src/native/format/command/command.ts'
import { FIRST_LEVEL, LEVEL_0_1, type Level } from '../../../../../../src/native/format/command/level.ts'
import {
  decodeInspect,
  decodePeek,
  decodeStats,
  encodeConfigure,
  encodeInspect,
  encodeMessageId,
  encodePause,
  encodePeek,
  encodePurge,
  encodeRedrive,
  encodeReject,
  encodeRetry,
  encodeSend,
  encodeStats,
  type PeekedMessage,
  type PeekedState,
  QUEUE_COMMAND,
  type SendCommand,
  type StatsAnswer,
} from '../../../../../../src/native/format/command/queue.ts'
import { applyEntry, batchOf, bytes, command } from '../operations.ts'

export const QUEUE = 'jobs'

export function text(value: string): Uint8Array {
  return new TextEncoder().encode(value)
}

export function textOf(value: Uint8Array | undefined): string | undefined {
  return value === undefined ? undefined : new TextDecoder().decode(value)
}

export type Content = Partial<Omit<SendCommand, 'payload' | 'queue'>>

export function outgoing(payload: string, content: Content = {}): SendCommand {
  return {
    queue: QUEUE,
    key: '',
    priority: 0,
    due: 0,
    isDueRelative: true,
    expires: 0,
    isExpiresRelative: true,
    deduplication: '',
    mode: 'drop',
    windowMs: 0,
    headers: {},
    payload: text(payload),
    ...content,
  }
}

export const sending = (payload: string, content: Content = {}) =>
  command(QUEUE_COMMAND.send, (writer) => encodeSend(writer, outgoing(payload, content)))
export const acknowledging = (id: number) =>
  command(QUEUE_COMMAND.acknowledge, (writer) => encodeMessageId(writer, QUEUE, id))
export const retrying = (id: number, delayMs = 0, error = '') =>
  command(QUEUE_COMMAND.retry, (writer) => encodeRetry(writer, { queue: QUEUE, id }, delayMs, text(error)))
export const rejecting = (id: number, error = '') =>
  command(QUEUE_COMMAND.reject, (writer) => encodeReject(writer, { queue: QUEUE, id }, 'rejected', text(error)))
export const lapsing = (id: number, attempts: number) =>
  command(QUEUE_COMMAND.lapse, (writer) => {
    encodeMessageId(writer, QUEUE, id)
    writer.u32(attempts)
  })
export const removing = (id: number) => command(QUEUE_COMMAND.remove, (writer) => encodeMessageId(writer, QUEUE, id))
export const releasing = (id: number) => command(QUEUE_COMMAND.release, (writer) => encodeMessageId(writer, QUEUE, id))
export const configuring = (settings: Partial<QueueRules>) =>
  command(QUEUE_COMMAND.configure, (writer) => encodeConfigure(writer, QUEUE, { ...DEFAULT_QUEUE_RULES, ...settings }))
export const pausing = (isPaused: boolean) =>
  command(QUEUE_COMMAND.pause, (writer) => encodePause(writer, QUEUE, isPaused))
export const purging = (what: 'waiting' | 'dead' | 'all', limit = 1000) =>
  command(QUEUE_COMMAND.purge, (writer) => encodePurge(writer, QUEUE, what, limit))
export const redriving = (limit = 1000, reason = '') =>
  command(QUEUE_COMMAND.redrive, (writer) => encodeRedrive(writer, QUEUE, limit, reason))

/** A shard with a queue, whose time is set in milliseconds. */
export class TestShard {
  shard: Shard = new Shard()
  ms = 1000
  /** The level of its entries. */
  readonly level: Level

  constructor(level: Level = FIRST_LEVEL) {
    this.level = level
    if (level >= LEVEL_0_1) this.ok(configuring({}))
  }

  do(...commands: Uint8Array[]): CommandReply[] {
    return applyEntry(this.shard, batchOf(this.ms * 1000, commands, this.level))
  }

  /** Executes the commands that the shard has emitted, all of which are for the shard itself. */
  carry(): void {
    const { outbox } = this.shard.view
    for (const lane of outbox.lanes()) {
      for (const { sequence, body } of outbox.pending(lane, 1000)) {
        this.do(bytes((writer) => encodeRelay(writer, lane.shard, body)))
        this.do(bytes((writer) => encodeRelayed(writer, lane, sequence)))
      }
    }
  }

  /** Returns the number in the reply, which must be `ok`. */
  ok(one: Uint8Array): number {
    const [reply] = this.do(one)
    if (reply?.status !== 'ok') throw new Error(`the command came to ${reply?.status}`)
    return reply.revision
  }

  send(payload: string, content: Content = {}): number {
    return this.ok(sending(payload, content))
  }

  /** Lets time pass, and executes timed changes as the leader would. */
  pass(ms: number): void {
    this.ms += ms
    this.do()
  }

  hold(): { readonly id: number; readonly payload: string; readonly attempts: number } | undefined {
    const held = this.shard.view.queues.hold(QUEUE, this.ms * 1000)
    return held && { id: held.id, payload: textOf(held.body.subarray(8)) ?? '', attempts: held.attempts }
  }

  /** Holds all messages, up to a limit, and returns their payloads. */
  holdAll(limit = 1000): string[] {
    const payloads: string[] = []
    for (let held = this.hold(); held !== undefined; held = this.hold()) {
      payloads.push(held.payload)
      if (payloads.length === limit) break
    }
    return payloads
  }

  /** Holds and acknowledges one message after the other, and returns their payloads. */
  work(limit = 1000): string[] {
    const payloads: string[] = []
    while (payloads.length < limit) {
      const held = this.hold()
      if (held === undefined) break
      payloads.push(held.payload)
      this.ok(acknowledging(held.id))
    }
    return payloads
  }

  unhold(id: number): void {
    this.shard.view.queues.unhold(QUEUE, id)
  }

  stats(key?: string): StatsAnswer {
    return decodeStats(this.shard.query(bytes((writer) => encodeStats(writer, QUEUE, key))).slice())
  }

  peek(what: PeekedState, after = 0, limit = 1000): readonly PeekedMessage[] {
    return decodePeek(this.shard.query(bytes((writer) => encodePeek(writer, QUEUE, what, { after, limit }))).slice())
  }

  inspect(id: number): PeekedMessage | undefined {
    return decodeInspect(this.shard.query(bytes((writer) => encodeInspect(writer, QUEUE, id))).slice())
  }

  /** Another replica, restored from a snapshot of this one. */
  copy(): TestShard {
    const copy = new TestShard(this.level)
    const frozen = this.shard.freeze()
    copy.shard.restore(frozen.chunks())
    frozen.release()
    copy.ms = this.ms
    return copy
  }
}
