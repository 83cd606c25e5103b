/** The entry `troupe/rabbitmq` has the driver that keeps queues and topics in RabbitMQ. */

import { checkVersion } from '../platform/system/library-versions.ts'

export type { RabbitmqLogin } from '../adapter/rabbitmq/address.ts'
export type { RabbitmqDriver, RabbitmqOptions } from '../adapter/rabbitmq/rabbitmq.ts'
export { rabbitmq } from '../adapter/rabbitmq/rabbitmq.ts'

checkVersion('rabbitmq-client')
