/** The entry `troupe/nats` has the driver that keeps queues and topics in NATS JetStream. */

export type { NatsLogin, NatsTls } from './adapter/nats/connect.ts'
export type { NatsDriver, NatsOptions } from './adapter/nats/nats.ts'
export { nats } from './adapter/nats/nats.ts'
export type { NatsWarning } from './adapter/nats/streams.ts'
export type { Secret } from './adapter/shared/secret.ts'
