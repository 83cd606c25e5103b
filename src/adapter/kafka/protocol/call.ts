/**
 * Defines a request of Kafka's protocol. Each request has a fixed version, which all brokers from Kafka 2.1 on
 * understand.
 */

import type { Millis } from '../../../base/time.ts'
import type { KafkaReader, KafkaWriter } from './bytes.ts'

export interface Call<Answer> {
  readonly name: string
  /** The number of the request, and the version of its format. */
  readonly key: number
  readonly version: number
  readonly write: (out: KafkaWriter) => void
  /** Reads the answer. Throws {@link KafkaRefusal} if the answer is an error. */
  readonly read: (from: KafkaReader) => Answer
  /** How much longer than usual the broker may take, because it waits for something. */
  readonly waitMs?: Millis
}

/** A partition of a topic, under the topic's name in Kafka. */
export interface Place {
  readonly topic: string
  readonly partition: number
}

export function isSamePlace(one: Place, other: Place): boolean {
  return one.partition === other.partition && one.topic === other.topic
}

/** Writes data for each partition. Kafka's messages have partitions in a list for each topic. */
export function writePlaces<Item extends Place>(
  out: KafkaWriter,
  places: readonly Item[],
  write: (item: Item) => void,
): void {
  const byTopic = new Map<string, Item[]>()
  for (const place of places) {
    const same = byTopic.get(place.topic)
    if (same === undefined) byTopic.set(place.topic, [place])
    else same.push(place)
  }
  out.list([...byTopic], ([topic, items]) => {
    out.text(topic).list(items, (item) => {
      out.int32(item.partition)
      write(item)
    })
  })
}

export function readPlaces<Item>(from: KafkaReader, read: (place: Place) => Item): Item[] {
  const items = from.list(() => {
    const topic = from.text()
    return from.list(() => read({ topic, partition: from.int32() }))
  })
  return items.flat()
}
