/** Names the parts of facets that some engines do not support. */

/**
 * A feature of queues that brokers lack, because they hand messages on and cannot look into their queues.
 */
export type BrokerLack =
  | 'queues.priority'
  | 'queues.ttl'
  | 'queues.deduplication'
  | 'queues.fence'
  | 'queues.limit'
  | 'queues.concurrency'
  | 'queues.perKey'
  | 'queues.large'
  | 'queues.effects'
  | 'queues.progress'

/** A part of a facet that an engine may lack. Using it is then refused with `UNSUPPORTED`. */
export type Feature =
  | BrokerLack
  | 'queues.order'
  | 'queues.delay'
  | 'topics.offsets'
  | 'queues.attempts'
  | 'queues.pause'
  | 'queues.revoke'
  | 'topics.fence'
  | 'topics.groups'
  | 'topics.patterns'
  | 'topics.compact'
  | 'topics.count'
  | 'maps.fence'
  | 'maps.linearizable'
