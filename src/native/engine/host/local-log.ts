/**
 * A local log keeps a node's own data, which no other node has in this form. Its records lie in the node's log under a
 * group of their own, and share the log's commits.
 */

import { ByteReader, ByteWriter } from '../../../base/binary/bytes.ts'
import type { GroupId } from '../../../base/identity.ts'
import type { Scheduler } from '../../../base/time.ts'
import { type LogIndex, type LogPosition, ORIGIN } from '../protocol/core.ts'
import { lacksRoom } from './disk-error.ts'
import type { Holding, LogDevice, SnapshotStore } from './log-device.ts'
import { decideLocalSnapshot } from './snapshot-policy.ts'

/** The numbers under which a node stores the data of protocols without Raft groups. No shard map contains them. */
export const LOCAL_GROUP: { readonly paxos: GroupId; readonly eventual: GroupId } = {
  paxos: 0xffff_ff01 as GroupId,
  eventual: 0xffff_ff02 as GroupId,
}

/** Whether a group is that of a local log. */
export function isLocal(group: GroupId): boolean {
  return group === LOCAL_GROUP.paxos || group === LOCAL_GROUP.eventual
}

/** The data that a local log keeps, as it is in memory. */
export interface LoggedData {
  /** About how many bytes a snapshot would have. */
  readonly bytes: number
  /** Applies a record at a start. The bytes are valid only during the call. */
  replay(record: Uint8Array): void
  /**
   * Yields the records of a snapshot, each valid until the next. The data may change meanwhile: replaying these records
   * and then all that were appended since this call must give the present data. An empty record is not stored, but ends
   * the turn of the event loop.
   */
  records(): Iterable<Uint8Array>
  /** Whether `records` leaves out what has changed since its call. A snapshot is then smaller if it is written later. */
  readonly omitsChanged?: boolean
}

export interface LocalLogPorts {
  readonly log: LogDevice
  readonly snapshots: SnapshotStore
  readonly scheduler: Scheduler
  /** Calls `task` with the next commit of the log; see `Host.whenCommitted`. */
  readonly whenCommitted: (task: () => void) => void
  /** Runs a task, and stops the node if the task throws. */
  readonly guard: (task: () => void) => void
  /** Whether the disk is so full that only `save` writes snapshots. Default: never. */
  readonly isDiskFull?: () => boolean
}

export interface LocalLogOptions {
  readonly group: GroupId
  /** Whether the node keeps everything in memory, so that nothing is logged. */
  readonly isVolatile: boolean
  /** Whether the disk has damaged the log, which then begins empty: its protocol gets the data from other nodes. */
  readonly isDamaged?: boolean
  /** A snapshot is written once the log has more bytes than this, and more than the data. Default: 16 MiB. */
  readonly bytesBetween?: number
}

/** A snapshot that is not written yet. */
interface Planned {
  readonly position: LogPosition
  /** How many bytes of the log it replaces. */
  readonly loggedBytes: number
  readonly records: Iterable<Uint8Array>
}

/** How many bytes of a snapshot are written in one turn of the event loop. */
const TURN_BYTES = 512 * 1024
/** The length from which on a log entry takes no further changes. */
const ENTRY_BYTES = 256 * 1024
const TERM = 1
const NO_DATA: LoggedData = { bytes: 0, replay: () => undefined, records: () => [] }

/**
 * All records up to a `flush` are one entry of the node's log. Once the log has more than the data, a snapshot
 * replaces it, so that at most twice as much is written as the changes need. A snapshot that omits changed data waits
 * until the log has grown by the size of the data once more.
 */
export class LocalLog implements Holding {
  readonly isWell = true
  saved: Holding['saved'] = { bytes: 0, dataBytes: 0 }
  readonly #ports: LocalLogPorts
  readonly #options: LocalLogOptions
  #data: LoggedData = NO_DATA
  /** The records that are not in the log yet. */
  readonly #changes = new ByteWriter()
  #last: LogIndex = 0
  /** The last log entry that the newest snapshot includes. */
  #snapshotEnd: LogIndex = 0
  /** How many bytes the log has since the newest snapshot. */
  #loggedBytes = 0
  /** How many bytes the data had at the newest snapshot. */
  #savedBytes = 0
  #planned: Planned | undefined
  #isWriting = false
  #isStopped = false

  constructor(ports: LocalLogPorts, options: LocalLogOptions) {
    this.#ports = ports
    this.#options = options
  }

  /** Replays the snapshot and the log into the data. Call this once, before anything else. Throws `DATA_DAMAGED`. */
  open(data: LoggedData): void {
    this.#data = data
    if (this.#options.isDamaged === true) this.#reset()
    else if (!this.#options.isVolatile) this.#load()
  }

  append(write: (record: ByteWriter) => void): void {
    if (this.#options.isVolatile) return
    const writer = this.#changes
    const start = writer.length
    writer.u32(0)
    write(writer)
    writer.patchU32(start, writer.length - start - 4)
    // Commit a full entry soon, so that the buffers of the log stay small.
    if (writer.length >= ENTRY_BYTES) this.sync(() => undefined)
  }

  /** Adds all changes to the next commit of the node's log. `sync` and `review` do so, too. */
  flush(): void {
    if (this.#changes.length === 0) return
    const payload = this.#changes.lend()
    this.#last++
    this.#loggedBytes += payload.length
    this.#ports.log.stage(this.#options.group, {
      type: 'entries',
      entries: [{ index: this.#last, term: TERM, kind: 'command', payload }],
    })
  }

  /** Calls `done` once every earlier record is on disk: at once if it is already. Never, if the disk fails. */
  sync(done: () => void): void {
    this.flush()
    if (this.#options.isVolatile) done()
    else this.#ports.whenCommitted(done)
  }

  /** Writes a snapshot if the log has become long, the data has shrunk, or only this group keeps old segments. */
  review(): void {
    this.flush()
    if (this.#isWriting || this.#isStopped || this.#last === this.#snapshotEnd || this.#ports.isDiskFull?.()) return
    const { bytesBetween = 16 * 1024 * 1024, group } = this.#options
    const { bytes, omitsChanged = false } = this.#data
    const isPinning = this.#ports.log.groupsToCompact().includes(group)
    const sizes = { loggedBytes: this.#loggedBytes, dataBytes: bytes, savedBytes: this.#savedBytes }
    const decision = decideLocalSnapshot({ share: bytesBetween, ...sizes, isPinning, omitsChanged })
    if (decision === 'plan') this.#planned ??= this.#plan()
    else if (decision === 'write-planned') this.#save(this.#planned ?? this.#plan())
    else if (decision === 'now') this.#save(this.#plan())
  }

  get dataBytes(): number {
    return this.#data.bytes
  }

  get isSaving(): boolean {
    return this.#isWriting
  }

  save(hasShrunk: boolean): void {
    this.flush()
    if (!this.#isWriting && (hasShrunk || this.#last > this.#snapshotEnd)) this.#save(this.#plan())
  }

  stop(): void {
    this.#isStopped = true
  }

  #reset(): void {
    const { log, snapshots } = this.#ports
    const { group } = this.#options
    log.stage(group, { type: 'snapshot', position: ORIGIN, chain: 0 })
    snapshots.remove(group)
  }

  #load(): void {
    const { log, snapshots } = this.#ports
    const { group } = this.#options
    const snapshot = snapshots.newest(group)
    if (snapshot !== undefined) {
      for (let at = 0; at < snapshot.bytes;) {
        const length = new ByteReader(snapshot.read(at, 4)).u32()
        this.#data.replay(snapshot.read(at + 4, length))
        at += 4 + length
      }
      this.#snapshotEnd = snapshot.header.position.index
      this.#savedBytes = this.#data.bytes
      this.saved = { bytes: snapshot.bytes, dataBytes: this.#savedBytes }
      snapshot.close()
    }
    const recovered = log.recovered.get(group)
    this.#last = (recovered?.start.index ?? 0) + (recovered?.log.length ?? 0)
    if (this.#last < this.#snapshotEnd) {
      // The log has lost its end, so it continues after the snapshot.
      const position = { index: this.#snapshotEnd, term: TERM }
      log.stage(group, { type: 'snapshot', position, chain: snapshot?.header.chain ?? 0 })
      this.#last = this.#snapshotEnd
    } else log.compact(group, { index: this.#snapshotEnd, term: TERM })
    for (let from = this.#snapshotEnd + 1; from <= this.#last;) {
      const entries = log.entries(group, { from, until: this.#last + 1, bytes: TURN_BYTES })
      for (const { payload } of entries) {
        this.#loggedBytes += payload.length
        for (const reader = new ByteReader(payload); reader.remaining > 0;) this.#data.replay(reader.blob())
      }
      from += entries.length
    }
  }

  #plan(): Planned {
    const position = { index: this.#last, term: TERM }
    return { position, loggedBytes: this.#loggedBytes, records: this.#data.records() }
  }

  /**
   * Writes a snapshot in small steps, while the data changes. The log from the snapshot's position on has every change
   * since, so repeating these changes after a restart gives the same data.
   */
  #save({ position, loggedBytes, ...planned }: Planned): void {
    const { log, snapshots, scheduler, guard } = this.#ports
    const { group } = this.#options
    const chain = log.chainAt(group, position.index) ?? 0
    const writer = snapshots.begin(group, { position, chain, configuration: new Uint8Array(0) })
    const records = planned.records[Symbol.iterator]()
    const chunk = new ByteWriter()
    this.#planned = undefined
    this.#savedBytes = this.#data.bytes
    this.#isWriting = true
    let bytes = 0
    const finished = (error: Error | undefined): void => {
      if (this.#isStopped) return
      this.#isWriting = false
      if (lacksRoom(error)) return
      if (error !== undefined) throw error
      this.saved = { bytes, dataBytes: this.#savedBytes }
      this.#snapshotEnd = position.index
      this.#loggedBytes -= loggedBytes
      log.compact(group, position)
    }
    const step = (): void => {
      if (this.#isStopped) return
      let next = records.next()
      for (; next.done !== true && next.value.length > 0; next = records.next()) {
        chunk.blob(next.value)
        if (chunk.length >= TURN_BYTES) break
      }
      bytes += chunk.length
      writer.write(chunk.lend())
      if (next.done !== true) scheduler.defer(() => guard(step))
      // The snapshot may have changes that the log does not have on disk yet, and must not be ahead of it.
      else this.#whenDurable(() => writer.finish((error) => guard(() => finished(error))))
    }
    step()
  }

  /** Calls `task` once the log is on disk, also with the durability `'os'`, whose commits do not wait for the disk. */
  #whenDurable(task: () => void): void {
    const { log, guard, whenCommitted } = this.#ports
    this.flush()
    log.whenDurable(() => guard(task))
    // The log calls back after its next commit, which takes place only if there is something to write.
    log.stage(this.#options.group, { type: 'hard-state', term: TERM, vote: undefined })
    whenCommitted(() => undefined)
  }
}
