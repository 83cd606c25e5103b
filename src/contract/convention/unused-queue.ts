/** How engines and tools describe a queue that has never had a message. */

import type { QueueStats } from '../facet/queue-admin.ts'
import type { QueueCounts } from '../model/measures.ts'

export const NO_MESSAGES: QueueCounts = { waiting: 0, delayed: 0, leased: 0, dead: 0 }

export const UNUSED_QUEUE: QueueStats = { ...NO_MESSAGES, isPaused: false, oldestWaitingMs: 0, consumers: [] }
