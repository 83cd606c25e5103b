/**
 * The limits of a shard. Replicas execute the same log, so they need the same limits: production has the defaults,
 * except for `changeBytes`, on which no state depends.
 */

import type { NoteLimit } from '../../../../telemetry/log/limits.ts'

const MIB = 1024 * 1024

/**
 * Each limit is for one shard unless it says otherwise. `docs/reference/limits.md` is generated from these comments.
 */
export interface MachineLimits {
  /** Recent changes of maps that are kept for watches. Until the first watch begins, a quarter of them is kept. */
  readonly changes: number
  /** Bytes of the log entries whose changes of maps are kept for watches. A single entry may be larger. A node with less than 512 MB keeps less: a quarter with 256 MB. */
  readonly changeBytes: number
  /** Maps for which the shard notes which changes it has forgotten. Watches of other maps may get `COMPACTED` too early. */
  readonly forgottenMaps: number
  /** Sessions of clients. At the limit, a new session replaces the one that has been idle for longest. */
  readonly sessions: number
  /** Expired sessions of clients of version 0.1.0 whose ids are kept, so that none of their commands runs twice. */
  readonly expiredSessions: number
  /** Messages, records and results of handlers that are on their way to other shards. */
  readonly pending: number
  /** Bytes of the messages, records and results that are on their way to other shards. */
  readonly pendingBytes: number
  /** Queues and topics of other shards to which messages or records are on their way. */
  readonly lanes: number
  /** Queues and topics to which one other shard can send at the same time. Messages for others wait in that shard. */
  readonly lanesReceived: number
  /** Maps and entities that have a feed. */
  readonly feeds: number
  /** Queues. */
  readonly queues: number
  /** Empty queues that are kept ready for the next message. Of other empty queues, only the rules stay in memory. */
  readonly readyQueues: number
  /** Deduplication ids that one queue remembers. */
  readonly windows: number
  /** Results that one queue keeps; the oldest are deleted first. */
  readonly results: number
  /** Bytes of the results that one queue keeps. */
  readonly resultBytes: number
  /** Payloads above 1 MiB that clients are uploading. At the limit, an upload that has paused for 5 s is dropped. */
  readonly uploads: number
  /** Schedules that have not ended. */
  readonly schedules: number
  /** Schedules that have ended and can still be listed; the oldest are deleted first. */
  readonly endedSchedules: number
  /** Topics. */
  readonly topics: number
  /** Consumer groups. */
  readonly groups: number
  /** Members of one consumer group. */
  readonly members: number
  /** Leases; each process that holds a lock or subscribes to a topic has one. */
  readonly leases: number
  /** Locks. The same limit applies to the holders and waiting callers of all locks together. */
  readonly claims: number
  /** Callers that may wait for one lock at the same time. */
  readonly waiters: number
  /** Keys of maps that are deleted when a lease ends. */
  readonly attachedKeys: number
  /** Locks of other shards whose newest fencing token is remembered. A further lock replaces the least recently used. */
  readonly fences: number
  /** Transactions over several shards that hold keys, together with the writes that wait for such keys. */
  readonly intents: number
  /** Bytes of the transactions that hold keys, and of the writes that wait for them. */
  readonly intentBytes: number
  /** @internal Gets the limits that drop something. No result may depend on it. */
  readonly reached?: NoteLimit
}

export const MACHINE_LIMITS: MachineLimits = {
  changes: 16_384,
  // Every group of a node has its own log of changes, so this must be small beside the groups' data.
  changeBytes: 4 * MIB,
  forgottenMaps: 1024,
  sessions: 10_000,
  expiredSessions: 65_536,
  pending: 65_536,
  pendingBytes: 64 * MIB,
  lanes: 65_536,
  lanesReceived: 1_000_000,
  feeds: 1000,
  queues: 100_000,
  readyQueues: 32,
  windows: 1_000_000,
  results: 100_000,
  resultBytes: 64 * MIB,
  uploads: 1024,
  schedules: 100_000,
  endedSchedules: 1000,
  topics: 100_000,
  groups: 100_000,
  members: 1000,
  leases: 100_000,
  claims: 131_072,
  waiters: 10_000,
  attachedKeys: 262_144,
  fences: 65_536,
  intents: 65_536,
  intentBytes: 32 * MIB,
}
