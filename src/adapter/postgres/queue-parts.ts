/** The parts of the driver that queues use. */

import type { Database } from './database.ts'
import type { Wakeups } from './notifier.ts'
import type { OwnTransactions } from './own-transactions.ts'
import type { DefinedQueues } from './queue-rules.ts'

export interface QueueParts {
  readonly database: Database
  readonly wakeups: Wakeups
  readonly defined: DefinedQueues
  readonly own: OwnTransactions
}
