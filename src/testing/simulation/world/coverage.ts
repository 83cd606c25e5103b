/** Counts how often simulations reach rare states. A run that never reaches a state does not test it. */

/** States that many seeds together should reach, with their meaning. */
export const STATES = {
  'leader-elected': 'a group elected its first leader',
  'leader-replaced': 'another replica leads than before',
  'leader-deposed-by-no-quorum': 'a leader that no longer heard a majority stepped down',
  'two-leaders-at-once': 'an old leader had not noticed yet that a new one leads',
  'tail-truncated': 'a replica dropped entries that were never committed',
  'leader-with-uncommitted-tail': 'a new leader had entries of older terms that were not known to be committed',
  'snapshot-taken': 'a log was compacted after a snapshot',
  'snapshot-installed': 'a replica that was too far behind got a snapshot',
  'recovered-unacknowledged': 'a replica restarted with entries that were not committed when it crashed',
  'recovered-less-than-staged': 'a crash lost entries that were on their way to disk',
  'all-nodes-down': 'the whole cluster lost its power at once',
  'minority-leader': 'a leader was cut off from every other node',
  'outcome-unknown': 'a client could not learn whether a write has happened',
  'outcome-learned': 'a client asked for the outcome of a write and got it',
  conflict: 'a conditional write found another revision',
  'no-quorum-refused': 'an operation was refused because there was no majority',
  'connection-lost': 'two nodes lost their connection',
  'disk-failed': 'a node stopped because its disk failed',
  'memory-relieved': 'a node moved data from memory to its disk',
  'image-loaded': 'a node started from a snapshot that refers to cold blocks',
  'block-damaged': 'a replica was given up, because a cold block of its snapshot was damaged',
  'writes-lacked-room': 'a cluster refused writes because a disk was full, and went on',
  'disk-full': 'a node stopped because its disk was full',
  'page-unreadable': 'a node did not start because the disk could not read a torn page',
  'start-interrupted': 'a node lost its power while it started',
  'members-changed': 'a group gave votes to other replicas',
  'leadership-transferred': 'an operator let other nodes lead in the place of a node',
  'work-spread': 'the only leader was busy, so all nodes were to lead',
  'work-gathered': 'the load had fallen, so one node was to lead all shards',
  'node-replaced': 'a new node has taken the place of one that had lost its disk',
  'node-added': 'a new node has joined the cluster',
  'node-removed': 'a member has left the cluster',
  'twin-connected': 'a node accepted a second process of a member, because it did not hear the first one',
  'node-recovered': 'a node with an older copy of its disk was brought up to date',
  'replica-repaired': 'the other nodes repaired a replica whose data the disk had damaged',
  'stood-still': 'a write to the log blocked a node for half a second',
  'leader-slept': 'a leader was suspended for ten seconds and went on',
  'message-redelivered': 'a message was delivered again',
  'message-dead': 'a message became a dead letter',
  'settlement-fenced': 'a consumer was refused because the lease of its message had expired',
  'large-delivered': 'a payload was delivered in pieces',
  'piece-mended': 'a damaged piece of a payload was replaced from another replica',
  'piece-missing': 'a damaged piece could not be replaced, because no other replica was available',
  'send-deduplicated': 'a message was sent again under its deduplication id',
  'message-superseded': 'a message replaced another with the same deduplication id, or follows it',
  'message-expired': 'a message became a dead letter because its time to live was over',
  'message-redriven': 'a dead letter was sent back to its queue',
  'queue-full': 'a message was refused because its queue was full',
  'queue-deleted': 'a queue was deleted with messages in it',
  'topic-deleted': 'a topic was deleted',
  'watch-compacted': 'a watch was too far behind and ended with COMPACTED',
  'drain-released': 'a draining worker returned messages that it had not begun',
  'drain-abandoned': 'a drain timed out before its handlers had finished',
  'group-rebalanced': 'the partitions of a consumer group were assigned anew',
  'commit-fenced': 'a commit was refused because another member owned the partition by then',
  'handler-failed': 'a handler failed after it had emitted messages',
  'range-split': 'a range shard was split, and the new one serves',
  'range-merged': 'two range shards were merged',
  'tenant-placed': 'a tenant was placed on a node, which leads it',
  'lock-lost': 'a holder lost its lock before it released it',
  'write-fenced': 'a write was refused because its holder had lost the lock',
} as const

/** The name of a rare state. */
export type RareState = keyof typeof STATES

export class Coverage {
  readonly #counts = new Map<RareState, number>()

  reached(state: RareState): void {
    this.#counts.set(state, (this.#counts.get(state) ?? 0) + 1)
  }

  /** How often each state was reached, in the order of {@link STATES}; 0 for states that were never reached. */
  counts(): Record<RareState, number> {
    const states = Object.keys(STATES) as RareState[]
    return Object.fromEntries(states.map((state) => [state, this.#counts.get(state) ?? 0])) as Record<RareState, number>
  }
}
