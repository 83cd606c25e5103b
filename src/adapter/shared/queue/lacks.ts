/** Lists the features that brokers lack, because they hand messages on and cannot look into their queues. */

import type { BrokerLack } from '../../../contract/contract.ts'

export const BROKER_LACKS: readonly BrokerLack[] = [
  'queues.priority',
  'queues.ttl',
  'queues.deduplication',
  'queues.fence',
  'queues.limit',
  'queues.concurrency',
  'queues.perKey',
  'queues.large',
  'queues.effects',
  'queues.progress',
]
