/** `troupe/kafka`: the driver that keeps topics in a Kafka cluster. */

import type { KafkaOptions as ExactKafkaOptions } from '../adapter/kafka/kafka.ts'
import type { Loose } from './loose/loose.ts'

export type { KafkaDriver, KafkaOptions as ExactKafkaOptions, KafkaQueueDriver } from '../adapter/kafka/kafka.ts'
export { kafka } from '../adapter/kafka/kafka.ts'
export type { KafkaLogin, KafkaQueueOptions } from '../adapter/kafka/protocol/options.ts'

export type KafkaOptions = Loose<ExactKafkaOptions, 'sessionTimeout'>
