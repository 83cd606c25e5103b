/** The entry `troupe/rabbitmq` has the driver that keeps queues and topics in RabbitMQ. */

export type { RabbitmqLogin } from './adapter/rabbitmq/address.ts'
export type { RabbitmqDriver, RabbitmqOptions } from './adapter/rabbitmq/rabbitmq.ts'
export { rabbitmq } from './adapter/rabbitmq/rabbitmq.ts'
