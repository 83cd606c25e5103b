/** Relays the commands of a shard's outbox to other shards, in order, and reports which of them were executed. */

import { type Pauses, pauseLength } from '../../../../base/backoff.ts'
import { ByteWriter } from '../../../../base/binary/bytes.ts'
import type { Millis, TimePorts, Timer } from '../../../../base/time.ts'
import { STATUS } from '../../../format/command/command.ts'
import { REPLY } from '../../../format/wire/request.ts'
import { encodeRelay, encodeRelayed } from '../../machine/shard/outbox.ts'
import type { Lane, OutboxView } from '../../machine/table/leader-view.ts'
import type { ReplyTarget } from '../stream/source.ts'

export interface ShardSender {
  /** The number of this shard; {@link NO_SHARD} for the state of the meta group, which has no outbox. */
  readonly shard: number
  /** Sends a command to a shard's leader, on whichever node that is. */
  send(shard: number, command: Uint8Array, target: ReplyTarget, id: number): void
  /** The range shard that has this key now, as far as this node knows. */
  rangeShardOf(map: string, key: string): number | undefined
}

export interface OutboxRelayPorts extends TimePorts {
  readonly shards: ShardSender
  isActive(): boolean
  outbox(): OutboxView
  propose(target: ReplyTarget, id: number, command: Uint8Array): void
}

/** How many commands of one lane are under way at once. A lane has the commands for one queue or topic of a shard. */
const BATCH = 64
/** Pause before a failed batch is tried again, with its first command only. It doubles each time. */
const PAUSES: Pauses = { firstMs: 100, longestMs: 1600 }
/** How long to wait for the answers to a batch. Then it is sent again. */
const PATIENCE_MS: Millis = 5000
/** Up to this size a command is copied from a common writer, which costs less than a new one. */
const SHORT_BYTES = 128

interface Batch {
  readonly lane: Lane
  readonly sequences: readonly number[]
  readonly executed: boolean[]
  answers: number
}

export class OutboxRelay {
  readonly #ports: OutboxRelayPorts
  readonly #batches = new Map<Lane, Batch>()
  readonly #timers = new Map<Lane, Timer>()
  /** Lanes whose last batch has failed, with their number of failures in a row. */
  readonly #stuck = new Map<Lane, number>()
  readonly #scratch = new ByteWriter()
  #version = -1

  constructor(ports: OutboxRelayPorts) {
    this.#ports = ports
  }

  advance(): void {
    const view = this.#ports.outbox()
    if (view.version === this.#version || !this.#ports.isActive()) return
    const isNewLeader = this.#version === -1
    this.#version = view.version
    const filled = view.takeFilled()
    // Skip the other lanes with pending commands, because each has a timer that sends them.
    for (const lane of isNewLeader ? view.lanes() : filled) if (!this.#timers.has(lane)) this.#send(lane)
  }

  stepDown(): void {
    for (const timer of this.#timers.values()) timer.cancel()
    this.#timers.clear()
    this.#batches.clear()
    this.#stuck.clear()
    this.#version = -1
  }

  /** Sends the next batch of a lane. `advance` skips lanes with a timer, so only one batch is under way. */
  #send(lane: Lane): void {
    const { shards } = this.#ports
    const pending = this.#ports.outbox().pending(lane, this.#stuck.has(lane) ? 1 : BATCH)
    this.#timers.get(lane)?.cancel()
    this.#timers.delete(lane)
    this.#batches.delete(lane)
    if (pending.length === 0) return
    const batch: Batch = { lane, sequences: pending.map(({ sequence }) => sequence), executed: [], answers: 0 }
    this.#batches.set(lane, batch)
    this.#again(lane, PATIENCE_MS)
    const answer: ReplyTarget = { reply: (at, status, bytes) => this.#answered(batch, at, status, bytes) }
    const settled = this.#ports.outbox().settled(lane.shard)
    for (const [at, { body }] of pending.entries()) {
      const command = body.length < SHORT_BYTES ? this.#scratch : new ByteWriter(body.length + 64)
      encodeRelay(command, shards.shard, body, settled)
      shards.send(lane.shard, command === this.#scratch ? command.copy() : command.take(0), answer, at)
    }
  }

  #answered(batch: Batch, at: number, status: number, bytes: Uint8Array): void {
    const { lane } = batch
    if (this.#batches.get(lane) !== batch) return
    batch.answers++
    batch.executed[at] = status === REPLY.answered && (bytes[0] === STATUS.ok || bytes[0] === STATUS.duplicate)
    if (batch.answers < batch.sequences.length) return
    this.#batches.delete(lane)
    const first = batch.sequences.findIndex((_, place) => batch.executed[place] !== true)
    const through = batch.sequences[(first < 0 ? batch.sequences.length : first) - 1]
    if (through === undefined) {
      const failures = this.#stuck.get(lane) ?? 0
      this.#stuck.set(lane, failures + 1)
      this.#again(lane, pauseLength(PAUSES, failures))
    } else {
      this.#stuck.delete(lane)
      this.#report(lane, through)
    }
  }

  #report(lane: Lane, through: number): void {
    encodeRelayed(this.#scratch, lane, through)
    const reply = (_id: number, status: number): void => {
      if (this.#timers.has(lane)) this.#again(lane, status === REPLY.answered ? 0 : PAUSES.firstMs)
    }
    this.#ports.propose({ reply }, 0, this.#scratch.copy())
  }

  #again(lane: Lane, pause: Millis): void {
    const { clock, scheduler } = this.#ports
    this.#timers.get(lane)?.cancel()
    const timer = scheduler.at(clock.now() + pause, () => {
      if (this.#timers.get(lane) === timer && this.#ports.isActive()) this.#send(lane)
    })
    this.#timers.set(lane, timer)
  }
}
