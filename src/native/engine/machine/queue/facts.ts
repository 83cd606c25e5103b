/** Describes a queue without its messages. */

import type { QueueTraffic } from '../../../../contract/model/measures.ts'
import { DEFAULT_QUEUE_RULES, type QueueRules } from '../../../../contract/model/rules.ts'

/** The properties of a queue, without its messages. */
export interface QueueFacts {
  readonly name: string
  readonly settings: QueueRules
  readonly isPaused: boolean
  /** Whether somebody has set the queue's rules. */
  readonly hasRules: boolean
  /** The number of dead letters that were deleted to make room for others. */
  readonly dropped: number
  readonly traffic?: QueueTraffic
}

export const NEW_QUEUE: Omit<QueueFacts, 'name'> = {
  settings: DEFAULT_QUEUE_RULES,
  isPaused: false,
  hasRules: true,
  dropped: 0,
}
