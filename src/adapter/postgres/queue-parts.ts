/** The parts of the driver that queues use. */

import type { Database } from './database.ts'
import type { PostgresNotifier } from './notifier.ts'
import type { OwnTransactions } from './own-transactions.ts'
import type { DefinedQueues } from './queue-rules.ts'

export interface QueueParts {
  readonly database: Database
  readonly notifier: PostgresNotifier
  readonly defined: DefinedQueues
  readonly own: OwnTransactions
}
