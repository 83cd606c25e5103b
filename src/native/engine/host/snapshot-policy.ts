/**
 * Decides when a snapshot is due. The functions are pure: `cluster/snapshot/` and `local-log.ts` measure the
 * facts, and carry out the decisions.
 */

import type { Millis } from '../../../base/time.ts'

export interface CompactionLimits {
  /**
   * How many bytes of log, for all groups together, a node may have to execute when it starts; each group has an equal
   * share. A group whose snapshot is larger than its share waits until as many bytes of log have come, so that at most
   * twice as much is written to snapshots as to the log. So does a group whose log consists mostly of messages that still
   * wait; see also `stretch`. A large group takes its snapshot earlier on an idle node, or if its maps are cold.
   * Default 128 MiB. Fewer bytes: a faster start, more writing.
   */
  readonly bytesBetween: number
  /**
   * How many times its share a busy group may log, as long as that is less than four times the size of its maps.
   * Default 1, and 2 on a disk.
   */
  readonly stretch?: number
  /**
   * After how many entries a group gets a snapshot, whatever their size. Default 65,536. A group whose snapshot exceeds
   * 256 MiB gets one after more entries, in proportion.
   */
  readonly entriesBetween: number
  /**
   * How many entries stay in the log after a snapshot, as far as they fit into half of the group's share: a follower
   * that is a little behind then needs no snapshot. Default 4,096.
   */
  readonly entriesKept: number
  /** How often to look for groups with a long log, in milliseconds. Default 1,000. */
  readonly reviewMs?: Millis
  /** How often the replicas of a group compare their states, in milliseconds. Default: a day. */
  readonly compareMs?: Millis | undefined
}

export const DEFAULT_COMPACTION: CompactionLimits = {
  bytesBetween: 128 * 1024 * 1024,
  stretch: 2,
  entriesBetween: 65_536,
  entriesKept: 4096,
}

/**
 * The settings of a node that keeps its log in memory. Its log only serves followers that are a little behind, and
 * could grow by more than 100 MB in a second.
 */
export const MEMORY_COMPACTION: CompactionLimits = {
  bytesBetween: 16 * 1024 * 1024,
  entriesBetween: 65_536,
  entriesKept: 4096,
  reviewMs: 100,
}

/**
 * How many bytes of its snapshot a group may write for each new entry. So a large snapshot, which takes longer to write
 * than many small entries take to execute, is written less often.
 */
const BYTES_OF_ENTRY = 4096
/** A log should be so many times as large as the maps that its snapshot copies (Ongaro's thesis, section 5.1.2). */
const EXPANSION = 4
/**
 * A snapshot with images is due once the log has this part of its size. An image is cheap to write and to load, so a
 * longer log would take most of the time of a start.
 */
const IMAGE_PART = 1 / 2
/** On an idle node, a group takes a snapshot once its log has this part of the last one's size. That shortens the next start. */
const IDLE_PART = 1 / 4
/**
 * The snapshot after one on an idle node needs only this part of the usual log. All groups have begun anew together, and
 * their logs grow further while they wait for their turns.
 */
const AFTER_IDLE_PART = 1 / 2
/** A snapshot of a local log with more bytes than this is replaced once the data has shrunk to half of it. */
const WORTHWHILE_BYTES = 256 * 1024

/** The state of a group, as far as it decides about the next snapshot. */
export interface GroupFacts {
  /** The group's part of `bytesBetween`. */
  readonly share: number
  /** The newest snapshot. It is early if it was taken on an idle node. */
  readonly snapshot: { readonly bytes: number; readonly isEarly?: boolean }
  /** The executed entries after the snapshot. */
  readonly logged: { readonly bytes: number; readonly entries: number }
  /** Whether the log still has entries that the snapshot covers. */
  readonly keepsCovered: boolean
  readonly mapBytes: number
  /** The size of the messages that wait in queues. */
  readonly backlogBytes: number
  /** Whether the backlog shrinks by more than the log grows. */
  readonly isDraining: boolean
  /**
   * The reason, if any, for which the group must give up its log: its snapshot is `'damaged'`, it is `'pinning'` old
   * segments of the node's log, or a `'sweep'` frees the disk. `'shrunk'` is a sweep that has found less data than the
   * snapshot has.
   */
  readonly demand?: 'damaged' | 'pinning' | 'sweep' | 'shrunk' | undefined
}

/** `'truncate'` deletes the part of the log that the present snapshot covers, and writes no new one. */
export type SnapshotDecision = 'now' | 'when-idle' | 'truncate' | 'not-yet'

export function decideSnapshot(facts: GroupFacts, limits: CompactionLimits): SnapshotDecision {
  const { share, snapshot, logged, demand } = facts
  if (demand === 'sweep') return logged.entries > 0 ? 'now' : 'truncate'
  if (demand === 'pinning') return facts.keepsCovered ? 'truncate' : 'now'
  if (demand !== undefined) return 'now'
  const part = snapshot.isEarly === true ? AFTER_IDLE_PART : 1
  if (logged.entries >= part * Math.max(limits.entriesBetween, snapshot.bytes / BYTES_OF_ENTRY)) return 'now'
  // A snapshot would only copy a backlog from the log. So wait until the backlog is at most half of what the group has
  // on disk, and is no longer being worked off.
  if (facts.isDraining || snapshot.bytes + logged.bytes < 2 * facts.backlogBytes) return 'not-yet'
  const longest = (limits.stretch ?? 1) * share
  const stretched = Math.min(longest, EXPANSION * facts.mapBytes)
  // A snapshot that is much smaller than the maps has images, which refer to cold blocks.
  const forSnapshot = facts.mapBytes > 2 * snapshot.bytes ? IMAGE_PART * snapshot.bytes : snapshot.bytes
  if (logged.bytes >= Math.max(share, part * forSnapshot, part * stretched)) return 'now'
  return logged.bytes >= Math.max(share, IDLE_PART * snapshot.bytes) ? 'when-idle' : 'not-yet'
}

/** The state of a local log that has entries after its snapshot. */
export interface LocalLogFacts {
  readonly share: number
  readonly loggedBytes: number
  /** The size of the data at present, and at the last snapshot. */
  readonly dataBytes: number
  readonly savedBytes: number
  /** Whether this log keeps old segments of the node's log. */
  readonly isPinning: boolean
  /** See `LoggedData.omitsChanged`. */
  readonly omitsChanged: boolean
}

/** `'plan'` fixes the position of the next snapshot, `'write-planned'` writes it, and `'now'` writes one of all entries. */
export function decideLocalSnapshot(facts: LocalLogFacts): 'now' | 'plan' | 'write-planned' | 'not-yet' {
  const { share, loggedBytes, dataBytes, savedBytes } = facts
  if (facts.isPinning || savedBytes > Math.max(WORTHWHILE_BYTES, 2 * dataBytes)) return 'now'
  const excess = loggedBytes - Math.max(share, dataBytes)
  if (excess <= 0) return 'not-yet'
  return !facts.omitsChanged || excess > dataBytes ? 'write-planned' : 'plan'
}
