/** The options with which a node opens its write-ahead log. */

import type { GroupStart, Loss, LostState } from '../log-device.ts'
import type { Disk } from '../port.ts'
import type { TornTail } from './recovery.ts'

export interface LogOptions {
  /** Called when recovery drops a write that a crash interrupted and that was never confirmed. */
  readonly dropped?: (tail: TornTail) => void
  readonly disk: Disk
  /** Limits the size of new files. With it, the log has a `room`. Default: a full disk ends the log. */
  readonly reserve?: { readonly segmentBytes: number } | undefined
  /**
   * Called after each segment, which takes 0.1 s to read, to let other tasks run. `part` says how much of the log has
   * been read, from 0 to 1. Default: reads everything at once.
   */
  readonly yieldTurn?: (part: number) => Promise<void>
  /**
   * Returns the groups whose state before their log is lost, because their snapshots are damaged. Called before the log
   * changes anything.
   */
  readonly check?: (groups: Iterable<GroupStart>) => readonly LostState[]
  /**
   * When writes reach the disk. `'os'`: the operating system chooses when to write, so a power failure loses the last
   * acknowledged writes.
   */
  readonly durability: 'disk' | 'os'
  /** A random number above 0 that no earlier start had. It tells new batches from old ones in recycled segments. */
  readonly salt: number
  /**
   * The salts of earlier starts. A segment whose beginning is damaged is recognised by them. Default: only those that
   * other segments have.
   */
  readonly salts?: readonly number[]
  /**
   * Called, before anything is changed, when data is damaged. Resolves once the node has durably noted which groups
   * have lost entries; the log then continues with the rest. Default: the log is not opened if a group has lost any.
   */
  readonly accept?: (loss: Loss) => Promise<void>
  /** Whether the directory was taken over from a process that may only be suspended and could continue. */
  readonly isSeized?: boolean
  /** The size of a segment, at least 4 KiB; default 64 MiB. */
  readonly segmentBytes?: number
  /**
   * How many bytes of payloads are kept in memory, for state machines and for followers that are a little behind;
   * default 16 MiB, of which large payloads get at most 2 MiB.
   */
  readonly cacheBytes?: number
  /**
   * The size above which the log asks groups for snapshots, by `groupsToCompact`, if it also exceeds twice its needed
   * bytes; default 256 MiB.
   */
  readonly limitBytes?: number
}
