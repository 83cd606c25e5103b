/** The parts of the driver that its facets share. */

import type { WatchStarts } from '../../shared/watch-starts.ts'
import type { Database } from '../connection/database.ts'
import type { PostgresNotifier } from '../connection/notifier.ts'
import type { PostgresPoll } from '../connection/poll.ts'
import type { OwnTransactions } from '../within/own-transactions.ts'
import type { BusyRows } from './busy-rows.ts'
import type { PostgresCaches } from './caches.ts'
import type { PostgresLine } from './line.ts'
import type { PostgresOutcomes } from './outcomes.ts'
import type { DefinedQueues } from './queue-rules.ts'
import type { PostgresRenewer } from './renewer.ts'
import type { DefinedTopics } from './topic-rules.ts'

export interface PostgresParts {
  readonly database: Database
  readonly notifier: PostgresNotifier
  readonly poll: PostgresPoll
  readonly renewer: PostgresRenewer
  readonly defined: DefinedQueues
  readonly definedTopics: DefinedTopics
  readonly own: OwnTransactions
  readonly caches: PostgresCaches
  readonly outcomes: PostgresOutcomes
  readonly busy: BusyRows
  readonly line: PostgresLine
  readonly starts: WatchStarts
}
