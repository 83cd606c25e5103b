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
  /** The number of the shards that keys are hashed to. */
  count(): number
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
const TIMEOUT_MS: Millis = 5000
/**
 * The pause between two rounds of reports. Whole batches and the lanes of queues and topics do not wait for a round,
 * because they could fill the outbox.
 */
const REPORT_MS: Millis = 100
/**
 * The lanes of feeds report at the multiples of this time, so that their commands share log entries and syncs. Meanwhile,
 * the next records of a lane gather in one command.
 */
const GATHER_MS: Millis = 50
/** A lane that stays busy for so many batches reports less often, because each round costs log entries in two shards. */
const [BUSY_BATCHES, BUSY_GATHER_MS] = [5, 250]
/** So many commands of a feed are reported at once, because they could fill its lane. */
const GATHERED = 8
/** Up to this size a command is copied from a common writer, which costs less than a new one. */
const SHORT_BYTES = 128

interface Batch {
  readonly sequences: readonly number[]
  readonly executed: boolean[]
  answers: number
}

/** How far the leader has got with a lane that has commands. */
interface Progress {
  readonly lane: Lane
  /** The sequence up to which the other shard has executed the commands. */
  through: number
  /** How many of these commands no report has named yet. */
  unreported: number
  /** How many batches were executed since the lane was empty. */
  batches: number
  /** How many batches in a row have failed. */
  failures: number
  /** The last command of a feed that a report has called refused. */
  refused: number | undefined
  batch: Batch | undefined
  /** Sends the lane again. It is set while a batch is under way, and during a pause. */
  timer: Timer | undefined
}

/** A report only frees memory, so no batch waits for one. A new leader sends the unreported commands again. */
export class OutboxRelay {
  readonly #ports: OutboxRelayPorts
  readonly #lanes = new Map<Lane, Progress>()
  readonly #unreported = new Set<Progress>()
  /** Set during the pause after a round of reports. */
  #reportTimer: Timer | undefined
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
    for (const lane of isNewLeader ? view.lanes() : filled) {
      const progress = this.#lanes.get(lane) ?? this.#begin(lane)
      if (progress.timer === undefined) this.#send(progress)
    }
  }

  stepDown(): void {
    for (const progress of this.#lanes.values()) rest(progress)
    this.#lanes.clear()
    this.#unreported.clear()
    this.#reportTimer?.cancel()
    this.#reportTimer = undefined
    this.#version = -1
  }

  #begin(lane: Lane): Progress {
    const progress = {
      lane,
      through: 0,
      unreported: 0,
      batches: 0,
      failures: 0,
      refused: undefined,
      batch: undefined,
      timer: undefined,
    }
    this.#lanes.set(lane, progress)
    return progress
  }

  /** Sends the next batch of a lane, if it has one. Only one batch is under way. */
  #send(progress: Progress): void {
    const { shards } = this.#ports
    const { lane, failures, through } = progress
    const pending = this.#ports.outbox().pending(lane, failures > 0 ? 1 : BATCH, through)
    rest(progress)
    if (pending.length === 0) return
    const batch: Batch = { sequences: pending.map(({ sequence }) => sequence), executed: [], answers: 0 }
    this.#again(progress, TIMEOUT_MS)
    progress.batch = batch
    const reply: ReplyTarget['reply'] = (at, status, bytes) => {
      if (progress.batch !== batch) return
      batch.executed[at] = status === REPLY.answered && (bytes[0] === STATUS.ok || bytes[0] === STATUS.duplicate)
      if (status === REPLY.answered && bytes[0] === STATUS.full) this.#refused(progress, batch, at)
      if (++batch.answers === batch.sequences.length) this.#answered(progress, batch)
    }
    const settled = this.#ports.outbox().settled(lane.shard, failures > 0)
    for (const [at, { body }] of pending.entries()) {
      const command = body.length < SHORT_BYTES ? this.#scratch : new ByteWriter(body.length + 64)
      encodeRelay(command, shards.shard, body, settled)
      shards.send(lane.shard, command === this.#scratch ? command.copy() : command.take(0), { reply }, at)
    }
  }

  /** Tells the shard that the target of a feed is full, so that it refuses sets. */
  #refused(progress: Progress, { sequences }: Batch, at: number): void {
    const { lane } = progress
    if (
      progress.refused === sequences[at] ||
      at > 0 ||
      !this.#ports.outbox().isFed(lane.name) ||
      !this.#ports.isActive()
    )
      return
    progress.refused = sequences[at]
    this.#report(progress)
  }

  #answered(progress: Progress, { sequences, executed }: Batch): void {
    const count = executed.includes(false) ? executed.indexOf(false) : sequences.length
    const through = sequences[count - 1]
    if (through === undefined) {
      this.#again(progress, pauseLength(PAUSES, progress.failures++))
      return
    }
    progress.failures = 0
    progress.batches++
    progress.through = through
    progress.unreported += count
    this.#send(progress)
    if (progress.unreported < GATHERED && this.#ports.outbox().isFed(progress.lane.name)) {
      const period = progress.batches > BUSY_BATCHES ? BUSY_GATHER_MS : GATHER_MS
      this.#ports.scheduler.at(Math.ceil(this.#ports.clock.now() / period) * period, () => {
        if (this.#lanes.get(progress.lane) !== progress || progress.unreported === 0) return
        if (this.#ports.isActive()) this.#report(progress)
        else this.#reported(progress)
      })
      return
    }
    this.#unreported.add(progress)
    if (this.#reportTimer === undefined) this.#reportAll()
    else if (progress.unreported >= BATCH || progress.lane.name !== '') this.#report(progress)
  }

  #reportAll(): void {
    this.#reportTimer = undefined
    if (this.#unreported.size === 0) return
    this.#reportLater()
    if (this.#ports.isActive()) for (const progress of Array.from(this.#unreported)) this.#report(progress)
  }

  #reportLater(): void {
    const { clock, scheduler } = this.#ports
    this.#reportTimer ??= scheduler.at(clock.now() + REPORT_MS, () => this.#reportAll())
  }

  #report(progress: Progress): void {
    const { lane, through } = progress
    progress.unreported = 0
    this.#unreported.delete(progress)
    encodeRelayed(this.#scratch, lane, through, progress.refused)
    const reply = (): void => {
      if (this.#lanes.get(lane) === progress) this.#reported(progress)
    }
    this.#ports.propose({ reply }, 0, this.#scratch.copy())
  }

  /** Forgets an empty lane, and reports again if the outbox still has executed commands. */
  #reported(progress: Progress): void {
    const [first] = this.#ports.outbox().pending(progress.lane, 1)
    if (first === undefined) {
      rest(progress)
      this.#lanes.delete(progress.lane)
      this.#unreported.delete(progress)
    } else if (first.sequence <= progress.through) {
      this.#unreported.add(progress)
      this.#reportLater()
    } else if (progress.timer === undefined) this.#again(progress, 0)
  }

  #again(progress: Progress, pause: Millis): void {
    const { clock, scheduler } = this.#ports
    rest(progress)
    progress.timer = scheduler.at(clock.now() + pause, () => {
      if (this.#ports.isActive()) this.#send(progress)
      else this.#again(progress, PAUSES.firstMs)
    })
  }
}

/** Stops waiting for the answers to a lane's batch, or for the end of its pause. */
function rest(progress: Progress): void {
  progress.timer?.cancel()
  progress.timer = undefined
  progress.batch = undefined
}
