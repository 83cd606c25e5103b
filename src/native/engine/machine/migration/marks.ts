/** The marks that a migration has given a shard: see docs/decisions/0075-a-migration-marks-each-shard.md. */

import { type ByteReader, ByteWriter } from '../../../../base/binary/bytes.ts'
import { compareKeys } from '../../../../base/key/key-order.ts'
import type { MarkSubject, MigrationMark } from '../../../../contract/contract.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { expectEnd, STATUS } from '../../../format/command/command.ts'
import { type Bar, MARK_LIMITS, type Marking, readMarking, writeMarking } from '../../../format/command/migration.ts'
import type { MigrationView } from '../table/leader-view.ts'
import { setOutcome } from '../table/reply.ts'
import { expectVersion, type FrozenTable, type Renewal, type Table, type Task } from '../table/table.ts'

const VERSION = 1
/** The type of the table's sections. No kind of command has it. */
export const MIGRATION_TABLE = 8
/** The most subjects with marks. A mark stays for good, so that no late command of an earlier step takes effect. */
const MOST_SUBJECTS = 200_000
/** The length of the subjects at which a group of them ends. */
const GROUP_BYTES = 16_384

export class MigrationMarks implements Table, MigrationView {
  readonly type: number = MIGRATION_TABLE
  readonly dueAt: LeaderMicros = Number.POSITIVE_INFINITY
  version = 0
  /** Whether any subject is not open. Nothing else is read for the calls of an open shard. */
  isBarring = false
  engine: Bar | undefined = undefined
  /** Since when the engine is frozen or has moved, and so has renewed no lock; 0 in the other states. */
  frozenAt: LeaderMicros = 0
  readonly #marks = new Map<MarkSubject, MigrationMark>()
  /** The queues and topics that are not open. */
  readonly #bars = new Map<MarkSubject, Bar>()
  readonly #reopened: (queue: string) => void

  /** @param reopened called when a queue is open again */
  constructor(reopened: (queue: string) => void) {
    this.#reopened = reopened
  }

  get engineMark(): MigrationMark | undefined {
    return this.#marks.get('engine')
  }

  stepOf(subject: MarkSubject): number | undefined {
    return this.#marks.get(subject)?.step
  }

  /** Whether a queue or topic is not open. */
  get hasSubjects(): boolean {
    return this.#bars.size > 0
  }

  /** Returns the bar of this queue or topic itself, whatever the state of the engine. */
  ownBar(kind: 'queue' | 'topic', name: string): Bar | undefined {
    return this.hasSubjects ? this.#bars.get(`${kind} ${name}`) : undefined
  }

  barOf(kind: 'queue' | 'topic', name: string): Bar | undefined {
    return this.engine ?? this.ownBar(kind, name)
  }

  run({ reader, end, time, outcome }: Task): void {
    const marking = readMarking(reader)
    expectEnd(reader, end)
    const { subjects, mark } = marking
    const present = subjects.flatMap((subject) => this.#marks.get(subject) ?? [])
    outcome.revision = 0
    if (present.some((other) => other.step >= mark.step && !isSame(other, mark))) outcome.status = STATUS.fenced
    else if (this.#marks.size + subjects.length - present.length > MOST_SUBJECTS) outcome.status = STATUS.full
    else {
      outcome.status = STATUS.ok
      this.#set(marking, time)
    }
  }

  check({ outcome }: Task): void {
    setOutcome(outcome, STATUS.unsupported)
  }

  apply(task: Task): void {
    this.check(task)
  }

  query(): boolean {
    return false
  }

  advance(): void {}

  /** Returns the marks of the subjects after `after`, in their order. Neighbours with equal marks share the note. */
  markings(after = ''): readonly Marking[] {
    const markings: { subjects: MarkSubject[]; mark: MigrationMark }[] = []
    let length = 0
    for (const [subject, mark] of [...this.#marks].sort(([a], [b]) => compareKeys(a, b))) {
      if (compareKeys(subject, after) <= 0) continue
      const last = markings.at(-1)
      const hasRoom = last !== undefined && last.subjects.length < MARK_LIMITS.subjects && length < GROUP_BYTES
      const joins = hasRoom && isSame(last.mark, mark)
      if (joins) last.subjects.push(subject)
      else markings.push({ subjects: [subject], mark })
      length = (joins ? length : 0) + subject.length
    }
    return markings
  }

  freeze(): FrozenTable {
    const { frozenAt } = this
    const markings = this.markings()
    return {
      *sections(): Generator<Uint8Array> {
        for (const marking of markings) {
          const writer = new ByteWriter()
          writer.u8(VERSION)
          writer.u53(frozenAt)
          writeMarking(writer, marking)
          yield writer.take(0)
        }
      },
      release(): void {},
    }
  }

  /** The marks in a backup do not count, so a restored cluster is open. */
  load(section: ByteReader, renewal?: Renewal): void {
    expectVersion('marks of migrations', section.u8(), VERSION)
    const [frozenAt, marking] = [section.u53(), readMarking(section)]
    if (renewal === undefined) this.#set(marking, frozenAt)
  }

  /** Takes the marks of the tables that a restoration replaces, because the range shards keep theirs. */
  inherit(former: MigrationMarks): void {
    for (const marking of former.markings()) this.#set(marking, former.frozenAt)
  }

  #set({ subjects, mark }: Marking, time: LeaderMicros): void {
    const { state, other } = mark
    for (const subject of subjects) {
      const bar = state === 'open' ? undefined : { subject, state, other }
      this.#marks.set(subject, mark)
      if (subject === 'engine') {
        this.engine = bar
        this.frozenAt = state === 'frozen' || state === 'moved' ? this.frozenAt || time : 0
      } else if (bar !== undefined) this.#bars.set(subject, bar)
      else if (this.#bars.delete(subject) && subject.startsWith('queue ')) this.#reopened(subject.slice(6))
    }
    this.isBarring = this.engine !== undefined || this.hasSubjects
    this.version++
  }
}

function isSame(one: MigrationMark, other: MigrationMark): boolean {
  return one.step === other.step && one.state === other.state && one.other === other.other && one.note === other.note
}
