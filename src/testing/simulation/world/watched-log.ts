/** Wraps the log of a node and records what is on disk, so that the simulation can check the node's claims. */

import type { GroupId, NodeId } from '../../../base/identity.ts'
import type { LogDevice } from '../../../native/engine/host/log-device.ts'
import { WrappedLog } from '../../../native/engine/host/wrapped-log.ts'
import { type LogIndex, type LogPosition, ORIGIN, type Term } from '../../../native/engine/protocol/core.ts'
import type { RaftWrite } from '../../../native/engine/protocol/raft/message.ts'

/** The part of a group's log that is on disk. */
export interface Durable {
  readonly term: Term
  readonly vote: NodeId | undefined
  readonly last: LogIndex
}

const NOTHING: Durable = { term: 0, vote: undefined, last: 0 }

export class WatchedLog extends WrappedLog {
  readonly #durable = new Map<GroupId, Durable>()
  readonly #ends = new Map<GroupId, LogPosition>()
  #staged = new Map<GroupId, Durable>()
  #underWay = new Map<GroupId, Durable>()

  constructor(log: LogDevice) {
    super(log)
    for (const [group, { term, vote, start, log: entries }] of log.recovered) {
      const last = start.index + entries.length
      this.#durable.set(group, { term, vote, last })
      this.#ends.set(group, { index: last, term: entries.at(-1)?.term ?? start.term })
    }
  }

  durable(group: GroupId): Durable {
    return this.#durable.get(group) ?? NOTHING
  }

  /** The end of the group's log, including entries that are not on disk yet. */
  end(group: GroupId): LogPosition {
    return this.#ends.get(group) ?? ORIGIN
  }

  get groups(): Iterable<readonly [GroupId, Durable]> {
    return this.#durable
  }

  /** Whether a crash now would lose entries that are not on disk yet. */
  get isAhead(): boolean {
    return this.#staged.size + this.#underWay.size > 0
  }

  override stage(group: GroupId, write: RaftWrite): void {
    super.stage(group, write)
    const before = this.#staged.get(group) ?? this.#underWay.get(group) ?? this.durable(group)
    this.#staged.set(group, after(before, write))
    const end = write.type === 'entries' ? write.entries.at(-1) : write.type === 'snapshot' ? write.position : undefined
    if (end !== undefined) this.#ends.set(group, end)
    // Count only entries that stay: entries on disk that are being replaced or deleted are no longer durable.
    const durable = this.durable(group)
    const kept = write.type === 'entries' ? (write.entries[0]?.index ?? 1) - 1 : end === ORIGIN ? 0 : durable.last
    if (kept < durable.last) this.#durable.set(group, { ...durable, last: kept })
  }

  override commit(done: (error: Error | undefined) => void): void {
    this.#underWay = this.#staged
    this.#staged = new Map()
    super.commit((error) => {
      if (error === undefined) for (const [group, durable] of this.#underWay) this.#confirm(group, durable)
      this.#underWay = new Map()
      done(error)
    })
  }

  /** Notes what a commit has put on disk, except entries that were replaced while it ran. */
  #confirm(group: GroupId, durable: Durable): void {
    const staged = this.#staged.get(group)
    this.#durable.set(group, { ...durable, last: Math.min(durable.last, staged?.last ?? durable.last) })
  }
}

function after(before: Durable, write: RaftWrite): Durable {
  if (write.type === 'hard-state') return { ...before, term: write.term, vote: write.vote }
  if (write.type === 'snapshot') return { ...before, last: write.position.index }
  return { ...before, last: write.entries.at(-1)?.index ?? before.last }
}
