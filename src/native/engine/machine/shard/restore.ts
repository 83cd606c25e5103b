/** Restores a shard from a backup, part by part. Each part is a command, so that all replicas load it. */

import { ByteReader, malformed } from '../../../../base/binary/bytes.ts'
import { FrameReader } from '../../../../base/binary/frame.ts'
import { isRanged } from '../../../../base/key/ranged-name.ts'
import { KEY_LIMIT_BYTES, VALUE_LIMIT_BYTES } from '../../../../base/limit.ts'
import { isCatalogue } from '../../../../contract/convention/catalogue.ts'
import { DOUBT, type LeaderMicros } from '../../../format/command/batch.ts'
import { expectEnd, type Outcome, STATUS } from '../../../format/command/command.ts'
import { NO_EXPIRY } from '../../../format/command/key.ts'
import type { Level } from '../../../format/command/level.ts'
import { type RestoreStep, roundOf } from '../../../format/command/restore.ts'
import { SINCE } from '../former/rules.ts'
import type { KeyValue } from '../key-value/key-value.ts'
import { dateOf } from '../table/calendar.ts'
import type { PieceStore } from '../table/pieces.ts'
import type { Task } from '../table/table.ts'
import { NOT_RESTORED, type RestoreState } from './restore-state.ts'
import { FRAME_LIMIT_BYTES, readSnapshotHeader, SNAPSHOT_FRAME } from './snapshot.ts'
import type { Tables } from './tables.ts'

/**
 * How far revisions and offsets are raised beyond the time since the backup, in case the clock of the old cluster was
 * ahead.
 */
const MARGIN_MICROS: LeaderMicros = 60_000_000
/** A later date counts as this one, so that all numbers stay safe integers. */
const LATEST_SKIPPED: LeaderMicros = 2 ** 52

export interface RestoredState {
  readonly keyValue: KeyValue
  readonly tables: Tables
  readonly pieces: PieceStore
}

export interface RestorePorts {
  state(): RestoredState
  /** Replaces the state by an empty one. */
  clear(): void
  /** Called when watches must read their maps again. */
  changed(): void
  /** Makes sure that the shard's time is not before that of its data, even if the clock of this cluster is behind. */
  reached(time: LeaderMicros): void
}

interface At {
  readonly time: LeaderMicros
  readonly level: Level
}

/**
 * A shard is *closed* while it is being restored: it answers nothing, and nothing in it becomes due. So nobody sees half
 * of the data, and a restoration that was interrupted can continue or begin again.
 */
export class ShardRestore {
  readonly #ports: RestorePorts
  state: RestoreState = NOT_RESTORED

  constructor(ports: RestorePorts) {
    this.#ports = ports
  }

  get isClosed(): boolean {
    return this.state.backup !== 0
  }

  run(step: RestoreStep, at: At): Outcome {
    const present = this.state.epoch
    const { epoch = present } = step
    if ((step.epoch !== undefined || step.type === 'lastEpoch') && at.level < SINCE.restoreEpochs)
      return answer(STATUS.unsupported, 0)
    if (epoch !== present && roundOf(epoch) <= roundOf(present)) return answer(STATUS.busy, 0)
    const outcome = this.#execute(step, at)
    this.state = { ...this.state, epoch }
    return outcome
  }

  #execute(step: RestoreStep, { time, level }: At): Outcome {
    const { done, epoch } = this.state
    if (step.type === 'lastEpoch') return answer(STATUS.ok, epoch)
    if (step.type === 'cancel') return this.#cancel(step.backup)
    if (step.backup === 0) throw malformed('the id of a backup must not be 0')
    const isDone = !this.isClosed && step.backup === done
    if (step.type === 'check') return this.#check(step.backup, isDone, level)
    if (step.type === 'begin') {
      const checked = this.#check(step.backup, isDone, level)
      return checked.status === STATUS.ok ? this.#begin(step) : checked
    }
    return isDone ? answer(STATUS.duplicate, 0) : this.#goOn(step, { time, level })
  }

  #check(backup: number, isDone: boolean, level: Level): Outcome {
    const { claimed } = this.state
    const closed = this.isClosed ? 1 : 0
    if (claimed !== 0 && claimed !== backup) return answer(STATUS.fenced, closed)
    if (this.isClosed || !this.#hasData(level)) return answer(STATUS.ok, closed)
    return answer(isDone ? STATUS.duplicate : STATUS.conflict, 0)
  }

  /**
   * The catalogue is no data. The mark of a ranged map counts, because its range shards would bar the keys of the backup.
   */
  #hasData(level: Level): boolean {
    const { keyValue, tables } = this.#ports.state()
    if (tables.hasData || tables.marks.all.some(([map]) => isRanged(map))) return true
    return keyValue.hasKeys((map) => level < SINCE.restoreOverCatalogue || !isCatalogue(map))
  }

  #goOn(step: Extract<RestoreStep, { readonly type: 'load' | 'claim' | 'open' }>, at: At): Outcome {
    const { backup, parts } = this.state
    if (step.backup !== backup) return answer(STATUS.conflict, 0)
    if (step.type === 'claim') {
      this.state = { ...this.state, claimed: backup }
      return answer(STATUS.ok, 0)
    }
    if (step.type === 'open') return step.parts === parts ? this.#open(at) : answer(STATUS.conflict, parts)
    if (step.part !== parts) return answer(step.part < parts ? STATUS.duplicate : STATUS.conflict, parts)
    this.#load(step.frames, at)
    this.state = { ...this.state, parts: parts + 1 }
    return answer(STATUS.ok, parts + 1)
  }

  #begin({ backup, pausesQueues }: Extract<RestoreStep, { readonly type: 'begin' }>): Outcome {
    const { done, claimed, parts, ...present } = this.state
    if (present.backup === backup && present.pausesQueues === pausesQueues) return answer(STATUS.ok, parts)
    this.#ports.clear()
    this.state = { ...NOT_RESTORED, backup, pausesQueues, done, claimed }
    return answer(STATUS.ok, 0)
  }

  #cancel(backup: number): Outcome {
    if (!this.isClosed || (backup !== 0 && backup !== this.state.backup)) return answer(STATUS.absent, 0)
    this.#ports.clear()
    this.state = { ...NOT_RESTORED, done: this.state.done, claimed: this.state.claimed }
    this.#ports.changed()
    return answer(STATUS.ok, 0)
  }

  #open({ time, level }: At): Outcome {
    const { backup, savedAt, claimed, shift } = this.state
    const { keyValue, tables } = this.#ports.state()
    this.state = { ...NOT_RESTORED, done: backup, claimed }
    keyValue.raise(time + MARGIN_MICROS)
    this.#ports.changed()
    if (shift > 0) {
      keyValue.postpone(shift)
      tables.leases.postpone(shift)
      tables.queues.correct({ jump: shift, dates: shift, date: dateOf(time, tables.calendar) })
    }
    tables.reopen(time, { level, gap: Math.max(0, time - savedAt) + MARGIN_MICROS })
    return answer(STATUS.ok, 0)
  }

  /** Executes `skip`. A recovered copy is like a restored backup: clients may have seen later numbers than it has. */
  skip({ reader, end, time, level, outcome }: Task): void {
    const { keyValue, tables } = this.#ports.state()
    const date = dateOf(time, tables.calendar)
    const gap = Math.max(0, Math.min(reader.u53(), LATEST_SKIPPED) - date) + MARGIN_MICROS
    expectEnd(reader, end)
    keyValue.raise(Math.max(time + gap, keyValue.revision + MARGIN_MICROS))
    tables.topics.reopen(date, gap, level)
    tables.outbox.skip(time + gap)
    this.#ports.changed()
    Object.assign(outcome, answer(STATUS.ok, 0))
  }

  /** Loads frames of a snapshot. They were checked when the backup was read. */
  #load(frames: Uint8Array, at: At): void {
    const reader = new FrameReader(FRAME_LIMIT_BYTES)
    // Tables keep views of what they load, but the buffer of a log entry may be reused.
    reader.push(frames.slice(), (frame) => this.#frame(new ByteReader(frame), at))
    if (reader.isMidFrame) throw malformed('a part of a backup must end with a whole frame')
  }

  #frame(frame: ByteReader, { time, level }: At): void {
    const { keyValue, tables, pieces } = this.#ports.state()
    const kind = frame.u8()
    if (kind === SNAPSHOT_FRAME.header) {
      const header = readSnapshotHeader(frame)
      if (header.level > level)
        throw malformed(`a backup has commands of level ${header.level}, but this cluster uses only level ${level}`)
      keyValue.raise(header.revision)
      // No time goes back, so the shard goes on with the larger lead. The data follows when the shard opens.
      const lead = Math.max(tables.calendar.lead, header.calendar.lead)
      const shift = lead - header.calendar.lead
      this.#ports.reached(Math.max(header.time + shift, time - tables.calendar.lead + lead))
      // The leader corrects the calendar at once if that of the old shard was wrong.
      if (level >= SINCE.restoredCalendar) tables.calendar.adopt({ lead, doubt: DOUBT.guessed })
      this.state = { ...this.state, savedAt: header.time + shift, shift }
    } else if (kind === SNAPSHOT_FRAME.records || kind === SNAPSHOT_FRAME.expiringRecords)
      loadRecords(frame, keyValue, kind === SNAPSHOT_FRAME.expiringRecords)
    else if (kind === SNAPSHOT_FRAME.table) {
      const { savedAt, pausesQueues } = this.state
      tables.load(frame.u8(), frame, { age: Math.max(0, time - savedAt), pausesQueues })
    } else if (kind === SNAPSHOT_FRAME.piece) loadPiece(frame, tables, pieces)
    // Skip the sessions, because they belong to clients of the old cluster, and the hash, because it covers them.
  }
}

/** A key keeps its expiry, so that an old backup brings no session back that has expired. */
function loadRecords(frame: ByteReader, keyValue: KeyValue, haveExpiries: boolean): void {
  const map = frame.text(KEY_LIMIT_BYTES)
  while (frame.remaining > 0) {
    const start = frame.skipText(KEY_LIMIT_BYTES)
    const key = frame.bytes.subarray(start, frame.at)
    const revision = frame.u53()
    if (revision === 0 || revision > keyValue.revision)
      throw malformed('a record in a backup has a higher revision than the backup itself')
    keyValue.load({
      map,
      key,
      revision,
      value: frame.blob(VALUE_LIMIT_BYTES),
      expiresAt: haveExpiries ? frame.u53() : NO_EXPIRY,
    })
  }
}

function loadPiece(frame: ByteReader, tables: Tables, pieces: PieceStore): void {
  frame.u8()
  const [upload, offset, crc] = [frame.u53(), frame.u53(), frame.u32()]
  const bytes = frame.raw(frame.remaining)
  const piece = tables.queues.findPiece(upload, offset)
  if (piece?.length !== bytes.length || piece.crc !== crc)
    throw malformed('a backup has a piece of a payload that none of its messages refers to')
  pieces.put(upload, offset, bytes)
}

function answer(status: number, revision: number): Outcome {
  return { status, revision }
}
