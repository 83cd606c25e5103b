import type { LeaderMicros } from '../../../format/command/batch.ts'
import type { Level } from '../../../format/command/level.ts'
import type { ColdStore } from '../../records/cold-store.ts'
import type { MachineLimits } from '../table/limits.ts'
import type { BodyStore } from './bodies.ts'
import type { LeaderNotices } from './order.ts'
import type { ParentPorts } from './parents.ts'
import type { Removals } from './removals.ts'
import type { Uploads } from './uploads.ts'

export interface QueueContext {
  /** The level of the log entry that is being executed. */
  level: Level
  /** Whether this replica leads the shard. Only metrics may depend on it. */
  isLeader: boolean
  readonly nextId: (time: LeaderMicros) => number
  /** Notifies callers that wait for the result of a message. */
  readonly announce: (queue: string, id: number, time: LeaderMicros) => void
  readonly parents: ParentPorts
  /** Whether the messages of a schedule keep their order: see `ShardServices.isOrdered`. */
  readonly isOrdered: (queue: string, schedule: string) => boolean
  readonly notices: LeaderNotices
  readonly bodies: BodyStore
  readonly cold?: ColdStore | undefined
  readonly uploads: Uploads
  readonly removals: Removals
  readonly limits: MachineLimits
}
