/** The entry `troupe/nats` has the driver that keeps queues and topics in NATS JetStream. */

import { checkVersion } from '../platform/system/library-versions.ts'

export type { NatsLogin, NatsTls } from '../adapter/nats/connect.ts'
export type { NatsDriver, NatsOptions } from '../adapter/nats/nats.ts'
export { nats } from '../adapter/nats/nats.ts'
export type { NatsWarning } from '../adapter/nats/streams.ts'
export type { Secret } from '../adapter/shared/secret.ts'

checkVersion('@nats-io/transport-node')
