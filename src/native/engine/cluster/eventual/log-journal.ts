/** Keeps a replica of the eventually consistent maps in a local log of the node. */

import { ByteReader, ByteWriter, malformed, NO_BYTES } from '../../../../base/binary/bytes.ts'
import type { VersionVector } from '../../../../base/causality/version-vector.ts'
import type { Millis } from '../../../../base/time.ts'
import type { LocalLog } from '../../host/local-log.ts'
import type { Entries } from '../../protocol/eventual/entries.ts'
import type { EventualReplica, Journal } from '../../protocol/eventual/replica.ts'

/** The first byte of each record. Data directories contain these numbers. */
const RECORD = {
  /** Changes of keys, to be applied. */
  changes: 0xf1,
  /** A range of changes that the replica has seen. */
  seen: 0xf2,
  /** The life that this node continues after each start. */
  home: 0xf3,
  /** Whole entries, in a snapshot. */
  entries: 0xf4,
} as const
/** The length from which on a record of a snapshot takes no further entries. */
const RECORD_BYTES = 128 * 1024

/** The log in which the journal writes. */
export type JournalLog = Pick<LocalLog, 'open' | 'append' | 'flush' | 'sync'>

export class LogJournal implements Journal {
  readonly #log: JournalLog
  #home: number | undefined

  constructor(log: JournalLog) {
    this.#log = log
  }

  /** The life that this node continues after each start; undefined before its first write. */
  get home(): number | undefined {
    return this.#home
  }

  set home(life: number) {
    this.#home = life
    this.#log.append((record) => writeHome(record, life))
  }

  changed(changes: Uint8Array): void {
    this.#log.append((record) => {
      record.u8(RECORD.changes)
      record.raw(changes)
    })
  }

  seen(life: number, from: number, to: number): void {
    this.#log.append((record) => writeSeen(record, life, from, to))
  }

  /** Restores a replica from the log, which then reads the replica for its snapshots. */
  load(replica: EventualReplica, now: Millis): void {
    this.#log.open({
      get bytes() {
        return replica.entries.bytes
      },
      replay: (record) => this.#replay(replica, new ByteReader(record), now),
      records: () => this.#recordsOf(replica.entries, replica.seen.copy()),
      omitsChanged: true,
    })
  }

  #replay(replica: EventualReplica, record: ByteReader, now: Millis): void {
    const type = record.u8()
    if (type === RECORD.changes) replica.replay(record.raw(record.remaining), now)
    else if (type === RECORD.entries) replica.restore(record.raw(record.remaining), now)
    else if (type === RECORD.seen) replica.seen.addRange(record.u53(), record.u53(), record.u53())
    else if (type === RECORD.home) this.#home = record.u53()
    else throw malformed(`a record of the eventually consistent maps has the unknown type ${type}`)
  }

  /**
   * The seen changes come first, and are those of the snapshot's position. So the log after them finds later changes
   * unseen, and adds the keys that the snapshot omits.
   */
  *#recordsOf(entries: Entries, seen: VersionVector): Iterable<Uint8Array> {
    const record = new ByteWriter()
    const head: Uint8Array[] = []
    seen.visitRanges((life, from, to) => {
      writeSeen(record, life, from, to)
      head.push(record.copy())
    })
    yield* head
    if (this.#home !== undefined) {
      writeHome(record, this.#home)
      yield record.lend()
    }
    record.u8(RECORD.entries)
    for (const _ of entries.writeAll(record, RECORD_BYTES, seen)) {
      if (record.length < RECORD_BYTES) yield NO_BYTES
      else {
        yield record.lend()
        record.u8(RECORD.entries)
      }
    }
    yield record.lend()
  }
}

function writeHome(record: ByteWriter, life: number): void {
  record.u8(RECORD.home)
  record.u53(life)
}

function writeSeen(record: ByteWriter, life: number, from: number, to: number): void {
  record.u8(RECORD.seen)
  record.u53(life)
  record.u53(from)
  record.u53(to)
}
