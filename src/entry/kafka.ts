/** `troupe/kafka`: the driver that keeps topics in a Kafka cluster. */

export type { KafkaDriver, KafkaOptions, KafkaQueueDriver } from '../adapter/kafka/kafka.ts'
export { kafka } from '../adapter/kafka/kafka.ts'
export type { KafkaLogin, KafkaQueueOptions } from '../adapter/kafka/protocol/options.ts'
