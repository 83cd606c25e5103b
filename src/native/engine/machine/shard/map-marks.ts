/** The marks by which conversions bar maps: see `MapMark`, and docs/decisions/0065-the-data-is-the-catalogue.md. */

import { ByteReader, ByteWriter, malformed } from '../../../../base/binary/bytes.ts'
import { isTroupeError } from '../../../../base/error.ts'
import { KEY_LIMIT_BYTES } from '../../../../base/limit.ts'
import type { MapMark } from '../../../../contract/contract.ts'
import { COMMAND_HEAD_BYTES, expectEnd, QUERY, readCondition, STATUS } from '../../../format/command/command.ts'
import { isKeyed, KEY_COMMAND } from '../../../format/command/key.ts'
import {
  BARRED,
  DATE_BYTES,
  DATED_PEEK_QUERY,
  MARK_COMMAND,
  type NamedMapMark,
  PEEK_QUERY,
  readMarks,
  writeMark,
} from '../../../format/command/map-mark.ts'
import { Barred } from '../key-value/barred.ts'
import type { KeyValue } from '../key-value/key-value.ts'
import { type CalendarState, dateOf } from '../table/calendar.ts'
import { setOutcome } from '../table/reply.ts'
import { expectVersion, type FrozenTable, TABLE, type Table, type Task } from '../table/table.ts'
import type { IntervalTable } from './intervals.ts'

const VERSION = 1
/** The most maps with marks. A mark stays for good, so that no late command of an earlier step takes effect. */
const MOST_MARKS = 2000
const STEP_BYTES = 8

export interface MarkPorts {
  readonly keyValue: KeyValue
  readonly intervals: IntervalTable
  readonly calendar: CalendarState
  /** Whether a key of this map ends with a lease. */
  hasLeasedKeys(map: string): boolean
}

/** Has the type of maps, so that it gets the commands and queries of that type which the maps do not know. */
export class MapMarkTable implements Table {
  readonly type: number = TABLE.map
  readonly dueAt: number = Number.POSITIVE_INFINITY
  readonly #ports: MarkPorts
  readonly #marks = new Map<string, MapMark>()
  #isPassing = false

  constructor(ports: MarkPorts) {
    this.#ports = ports
  }

  get all(): readonly NamedMapMark[] {
    return [...this.#marks]
  }

  run(task: Task): void {
    const { kind } = task
    if (kind === MARK_COMMAND.mark) this.#mark(task)
    else if (kind === MARK_COMMAND.convey) this.#convey(task)
    else if (kind === MARK_COMMAND.conveySince) this.#conveySince(task)
    else setOutcome(task.outcome, STATUS.unsupported)
  }

  check({ kind, reader, end, outcome }: Task): void {
    setOutcome(outcome, STATUS.unsupported)
    if (kind !== MARK_COMMAND.expectStep) return
    const [map, step] = [reader.text(KEY_LIMIT_BYTES), reader.u53()]
    expectEnd(reader, end)
    setOutcome(outcome, this.#marks.get(map)?.step === step ? STATUS.ok : STATUS.fenced)
  }

  apply(task: Task): void {
    this.check(task)
  }

  query(kind: number, reader: ByteReader, reply: ByteWriter): boolean {
    if (kind !== PEEK_QUERY && kind !== DATED_PEEK_QUERY) return false
    const { keyValue, intervals, calendar } = this.#ports
    if (intervals.version > 0 && !intervals.answers(reader.bytes.subarray(reader.at))) throw new Barred(STATUS.moved, 0)
    if (reader.u8() !== QUERY.get || !this.#passing(() => keyValue.get(reader, reply))) return false
    if (kind === DATED_PEEK_QUERY) reply.u53(dateOf(keyValue.now(), calendar))
    return true
  }

  /** Whether a mark may refuse this command, so that nobody may acknowledge it before it has run. */
  mayBar(command: Uint8Array): boolean {
    if (this.#marks.size === 0) return false
    if (!isKeyed(command[0] ?? 0)) return true
    try {
      return (this.#marks.get(readMap(new ByteReader(command, COMMAND_HEAD_BYTES)))?.state ?? 'open') !== 'open'
    } catch (error) {
      if (!isTroupeError(error, 'DATA_DAMAGED')) throw error
      return true
    }
  }

  advance(): void {}

  freeze(): FrozenTable {
    const sections = this.all.map((mark) => {
      const writer = new ByteWriter(64)
      writer.u8(VERSION)
      writeMark(writer, mark)
      return writer.take(0)
    })
    return { sections: () => sections, release(): void {} }
  }

  load(section: ByteReader): void {
    expectVersion('marks of maps', section.u8(), VERSION)
    for (const mark of readMarks(section, section.at + section.remaining)) this.#set(mark)
  }

  #mark({ reader, end, time, outcome }: Task): void {
    const marks = readMarks(reader, end)
    expectEnd(reader, end)
    setOutcome(outcome, STATUS.ok)
    for (const [map, mark] of marks) {
      const present = this.#marks.get(map)
      if (present === undefined && this.#marks.size >= MOST_MARKS) setOutcome(outcome, STATUS.full)
      else if (mark.step < (present?.step ?? 0)) setOutcome(outcome, STATUS.fenced)
      else {
        this.#set([map, mark])
        if (mark.state === 'converted') this.#ports.keyValue.forget(map, time)
        if (mark.state === 'frozen' && this.#ports.hasLeasedKeys(map)) setOutcome(outcome, STATUS.conflict)
      }
    }
  }

  #conveySince(task: Task): void {
    const end = task.end - DATE_BYTES
    if (end < task.reader.at) throw malformed('a `conveySince` must end with its date')
    const since = new ByteReader(task.reader.bytes, end, task.end).u53() + this.#ports.calendar.lead
    this.#convey({ ...task, end, time: Math.min(since, task.time) })
  }

  #convey(task: Task): void {
    const { reader, outcome } = task
    const end = task.end - STEP_BYTES
    if (end < reader.at) throw malformed('a `convey` must end with its step')
    const mark = this.#marks.get(readMap(new ByteReader(reader.bytes, reader.at, end)))
    const step = new ByteReader(reader.bytes, end, task.end).u53()
    if (mark?.state !== 'filling' || mark.step !== step) setOutcome(outcome, STATUS.fenced)
    else this.#passing(() => this.#ports.keyValue.operate({ ...task, kind: KEY_COMMAND.put, end }))
  }

  #set([map, mark]: NamedMapMark): void {
    this.#marks.set(map, mark)
    this.#ports.keyValue.guard = this.#guard
  }

  readonly #guard = (map: string, isWrite: boolean): void => {
    const state = this.#marks.get(map)?.state ?? 'open'
    if (state === 'open' || this.#isPassing || (state === 'frozen' && !isWrite)) return
    if (state !== 'filling') throw new Barred(STATUS.unsupported, BARRED.converted)
    // Clients of all versions wait for keys that move between range shards, and keep the order of their writes.
    throw this.#ports.intervals.version > 0
      ? new Barred(STATUS.moved, 0)
      : new Barred(STATUS.unsupported, BARRED.filling)
  }

  #passing<Result>(work: () => Result): Result {
    this.#isPassing = true
    try {
      return work()
    } finally {
      this.#isPassing = false
    }
  }
}

function readMap(body: ByteReader): string {
  readCondition(body)
  return body.text(KEY_LIMIT_BYTES)
}
