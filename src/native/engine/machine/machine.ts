/** A shard's replicated state machine: replicas that apply the same entries in the same order have the same state. */

import type { ByteWriter } from '../../../base/binary/bytes.ts'
import type { LeaderMicros } from '../../format/command/batch.ts'
import type { Selection } from '../../format/command/change.ts'
import type { WillTake } from '../../format/command/predecessor.ts'
import type { AdoptBlock, KeepBlock } from '../records/cold-store.ts'
import type { CalendarState } from './table/calendar.ts'
import type { LeaderView } from './table/leader-view.ts'
import type { Piece } from './table/pieces.ts'

/** Receives the reply to each command of an entry; `reply` is only valid during the call. */
export type ReplySink = (position: number, reply: Uint8Array) => void

export interface Machine {
  /**
   * Executes one entry: a batch of commands with the leader's time (see `batch.ts`). A malformed command gets a reply
   * and does not throw. An entry of a higher level than the machine's own throws `VERSION_SKEW`, and nothing of it is
   * executed.
   */
  apply(entry: Uint8Array, reply: ReplySink): void
  /** Receives the final reply to each command that has got the status `held`, under the ticket of that reply. */
  resumed: ReplySink
  /**
   * Answers a query about the current state, without changing it. A malformed query gets a reply and does not throw.
   *
   * @param answer memory for the answer, which is then valid until this writer is used again
   * @param now tells the present time, by which keys have expired. Default: the time of the newest entry.
   */
  query(query: Uint8Array, answer?: ByteWriter, now?: () => LeaderMicros): Uint8Array
  /**
   * Whether the last query has hidden a key that has not expired by the time of the log. The next leader might still
   * show that key, so a linearizable read must wait for another entry.
   */
  readonly isAheadOfLog: boolean
  /**
   * Lets another thread wait for the disk, if this query would have to. Calls `done` once `query` would be quick.
   * Returns false, and never calls `done`, if the caller should ask at once.
   */
  preload(query: Uint8Array, done: () => void): boolean
  /** Whether `preload` can return true at present. */
  readonly isDiskSlow: boolean
  /** Grows when an entry makes the node wait too long for cold data: see `ColdStore.overdueMs`. */
  readonly overdueMs: number
  /** How many expired keys this machine has removed. */
  readonly expiredKeys: number
  /**
   * Whether this command is a write of a key that nothing would refuse, if it were executed next, at this time.
   * False in case of doubt.
   */
  willRun(command: Uint8Array, time: LeaderMicros, willTake: WillTake): boolean
  /**
   * Returns the revision with which each command of an entry will succeed, if that entry is executed next. Undefined in
   * case of doubt.
   */
  foresee(entry: Uint8Array): readonly number[] | undefined
  /** The revision of the newest change in the shard; 0 before the first. */
  readonly revision: number
  /** The time of the newest batch that was executed. */
  readonly time: LeaderMicros
  /** How `time` relates to the calendar. */
  readonly calendar: CalendarState
  /**
   * When the next timed change is due, such as a delayed message; Infinity if none is. Then the leader proposes a batch
   * with the time.
   */
  readonly dueAt: LeaderMicros
  /** Whether the shard is being restored from a backup, and refuses everything else. */
  readonly isClosed: boolean
  /** The parts of the state that only a leader uses. Do not keep this object: a restored snapshot replaces it. */
  readonly view: LeaderView
  /** Encodes the sessions for a shard that takes over keys of this one, in parts: see `INTERVAL_COMMAND.sessions`. */
  sessions(): readonly Uint8Array[]
  /** Returns a copy of the current state, which later entries do not change. Release it when done. */
  freeze(): FrozenState
  /**
   * Begins to restore a state that `freeze` wrote, optionally followed by the bytes of its pieces (see `encodePiece`).
   * Apply no entry before `finish`.
   *
   * @param adopt returns the blocks to which `FrozenState.image` has referred. Default: they come as frames.
   */
  beginRestore(adopt?: AdoptBlock): Restoration
  /**
   * Moves values and messages that nobody has used lately from memory to the disk, until about `bytes` have left the
   * memory. Returns how many have. The state stays the same.
   *
   * @param withKeys whether short keys may leave too, which each write needs. Default false.
   */
  evict(bytes: number, withKeys?: boolean): number
  /** Gives up the cold blocks of maps that are known as damaged. Lost values take the place of the damaged ones. */
  evacuate(): void
  /** The size of all messages of queues and all records of topics. A snapshot has at least so many bytes. */
  readonly backlogBytes: number
  /** About the size of the maps in a snapshot. */
  readonly mapBytes: number
  /** About the size of the maps, queues and topics in a snapshot. */
  readonly savedBytes: number
  /** Like `savedBytes`, for `FrozenState.image`. */
  readonly imageBytes: number
  /** Deletes everything that is not in memory. The machine must not be used any more. */
  discard(): void
  /** A hash of the whole state (walks all of it): equal on all replicas at the same index. */
  digest(): number
  /** The pieces of large payloads to which the state refers; see `PieceStore`. */
  pieces(): Iterable<Piece>
  /** Returns the bytes of a piece of a large payload, if they are there. */
  readPiece(piece: Piece): Uint8Array | undefined
  /**
   * Returns the piece that `query` asks for, if the state refers to it. After the answer `absent`, the bytes of the
   * piece are lost.
   */
  lostPiece(query: Uint8Array): Piece | undefined
  /** Stores the bytes of a piece again. Returns false if their length or checksum differs from the state. */
  repairPiece(piece: Piece, bytes: Uint8Array): boolean
  /** The recent changes, from which watches are served. */
  readonly changes: Changes
}

/** The state of a group: one shard or several, whose snapshots form one. */
export type GroupMachine = Pick<
  Machine,
  | 'freeze'
  | 'beginRestore'
  | 'backlogBytes'
  | 'mapBytes'
  | 'savedBytes'
  | 'imageBytes'
  | 'evict'
  | 'discard'
  | 'digest'
  | 'pieces'
  | 'readPiece'
>

/** Reads a snapshot beside the current state. Throws `DATA_DAMAGED` for an invalid one. */
export interface Restoration {
  /** Takes the next chunk of the snapshot; chunks may be cut anywhere. The caller may reuse the bytes. */
  push(chunk: Uint8Array): void
  /** Replaces the current state by that of the snapshot. Throws if the snapshot is incomplete. */
  finish(): void
}

/** A key whose value a disk has damaged. */
export interface LostKey {
  readonly map: string
  readonly key: string
  /** Names both for people. */
  readonly name: string
}

export interface FrozenState {
  /**
   * Returns the state in consecutive parts of at most 64 KiB or one record, whichever is larger.
   *
   * @param buffer takes each part that fits, until the next one. New buffers would cause garbage collections.
   * @param lost is called for each lost value
   */
  chunks(buffer?: Uint8Array, lost?: (key: LostKey) => void): Iterable<Uint8Array>
  /**
   * Like `chunks`, but maps with cold data are copies of their memory, which only refer to that data. These bytes differ
   * between replicas. Each part is valid until the next one.
   *
   * @param keep is called with each block to which the image refers
   */
  image(keep: KeepBlock, buffer?: Uint8Array): Iterable<Uint8Array>
  release(): void
}

/** The most recent changes of a machine's maps, bounded in number and bytes; older ones are forgotten. */
export interface Changes {
  /**
   * Returns encoded changes after `revision` in `selection`, oldest first, up to a limit of bytes. The answer is
   * complete up to revision `through`. `compacted` says that some changes after `revision` are already forgotten.
   * Changes after `selection.last` are left out.
   */
  after(
    revision: number,
    selection: Selection & { readonly last?: number | undefined },
    limitBytes: number,
  ): { readonly changes: Uint8Array; readonly count: number; readonly through: number; readonly compacted: boolean }
  /**
   * Calls `visit` with each change of these maps after `revision`, oldest first. Returns false, without a call, if some
   * of them may already be forgotten.
   */
  visit(revision: number, maps: ReadonlyMap<string, unknown>, visit: (change: VisitedChange) => void): boolean
  /** Whether changes of this map after `revision` may have been forgotten. */
  hasForgotten(revision: number, map: string): boolean
}

/** A change of a map, for the watches of its key. */
export interface VisitedChange {
  readonly map: string
  readonly key: string
  readonly revision: number
  /** Whether the key is absent after the change. */
  readonly isRemoval: boolean
  /** The change, encoded as by {@link Changes.after} when this is first read. */
  readonly encoded: Uint8Array
}
