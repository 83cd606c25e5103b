/** Defines requests about brokers and topics. */

import type { Call, Place } from './call.ts'
import { readPlaces, writePlaces } from './call.ts'
import type { Address } from './connection.ts'
import { accept } from './refusal.ts'

export interface BrokerMetadata extends Address {
  readonly id: number
}

export interface PartitionMetadata {
  readonly partition: number
  /** The id of the broker that leads the partition; -1 if none does. */
  readonly leader: number
  readonly replicas: readonly number[]
  readonly inSync: readonly number[]
}

export interface TopicMetadata {
  readonly name: string
  /** The code of the error for this topic; 0 for none. */
  readonly error: number
  readonly isInternal: boolean
  /** The partitions of the topic, in the order of their numbers. */
  readonly partitions: readonly PartitionMetadata[]
}

export interface ClusterMetadata {
  readonly cluster: string
  readonly controller: number
  readonly brokers: readonly BrokerMetadata[]
  readonly topics: readonly TopicMetadata[]
}

/**
 * Asks for the partitions of topics and their leaders.
 *
 * @param topics undefined for all
 */
export function describeTopics(topics: readonly string[] | undefined): Call<ClusterMetadata> {
  return {
    name: 'Metadata',
    key: 3,
    version: 4,
    write(out) {
      if (topics === undefined) out.int32(-1)
      else out.list(topics, (topic) => out.text(topic))
      // Do not let the broker create missing topics: the driver does so, because the broker does not know their number
      // of partitions.
      out.flag(false)
    },
    read(from) {
      from.throttle()
      const brokers = from.list(() => {
        const broker = { id: from.int32(), host: from.text(), port: from.int32() }
        from.text()
        return broker
      })
      const [cluster, controller] = [from.text(), from.int32()]
      const found = from.list(() => ({
        error: from.int16(),
        name: from.text(),
        isInternal: from.flag(),
        partitions: from
          .list(() => {
            from.int16()
            const [partition, leader] = [from.int32(), from.int32()]
            const numbers = (): number[] => from.list(() => from.int32())
            return { partition, leader, replicas: numbers(), inSync: numbers() }
          })
          .sort((a, b) => a.partition - b.partition),
      }))
      return { cluster, controller, brokers, topics: found }
    },
  }
}

export interface NewTopic {
  readonly name: string
  readonly partitions: number
  readonly replicas: number
  readonly settings: Readonly<Record<string, string>>
}

const ADMIN_MS = 5000

export function createTopic({ name, partitions, replicas, settings }: NewTopic): Call<void> {
  return {
    name: 'CreateTopics',
    key: 19,
    version: 2,
    waitMs: ADMIN_MS,
    write(out) {
      out.int32(1).text(name).int32(partitions).int16(replicas).int32(0)
      out.list(Object.entries(settings), ([setting, value]) => out.text(setting).text(value))
      out.int32(ADMIN_MS).flag(false)
    },
    read(from) {
      from.throttle()
      from.list(() => {
        from.text()
        accept(from.int16(), from.text())
      })
    },
  }
}

export function deleteTopic(name: string): Call<void> {
  return {
    name: 'DeleteTopics',
    key: 20,
    version: 1,
    waitMs: ADMIN_MS,
    write: (out) => out.int32(1).text(name).int32(ADMIN_MS),
    read(from) {
      from.throttle()
      from.list(() => {
        from.text()
        accept(from.int16())
      })
    },
  }
}

const UNKNOWN_TOPIC = 3

/** Names topics or brokers whose settings are wanted, and the wanted settings. */
export interface SettingsOf {
  readonly kind: 'topic' | 'broker'
  readonly names: readonly string[]
  readonly settings: readonly string[]
  /** Whether the answer leaves out topics that were deleted meanwhile, instead of being refused. */
  readonly skipsUnknown?: boolean
}

/** Returns the settings by the name of their topic or broker. */
export function readSettings({
  kind,
  names,
  settings,
  skipsUnknown = false,
}: SettingsOf): Call<ReadonlyMap<string, ReadonlyMap<string, string>>> {
  return {
    name: 'DescribeConfigs',
    key: 32,
    version: 1,
    write(out) {
      out.list(names, (name) => {
        out.int8(kind === 'topic' ? 2 : 4).text(name)
        out.list(settings, (setting) => out.text(setting))
      })
      out.flag(false)
    },
    read(from) {
      from.throttle()
      const found = from.list(() => {
        const [code, said] = [from.int16(), from.text()]
        const isSkipped = skipsUnknown && code === UNKNOWN_TOPIC
        if (!isSkipped) accept(code, said)
        from.int8()
        const name = from.text()
        const values = from.list(() => {
          const setting = [from.text(), from.text()] as const
          from.flag()
          from.int8()
          from.flag()
          from.list(() => [from.text(), from.text(), from.int8()])
          return setting
        })
        return isSkipped ? [] : [[name, new Map(values)] as const]
      })
      return new Map(found.flat())
    },
  }
}

/** Returns how many bytes a broker stores of each partition. */
export function readSizes(places: readonly Place[]): Call<readonly (Place & { readonly bytes: number })[]> {
  return {
    name: 'DescribeLogDirs',
    key: 35,
    version: 1,
    write: (out) => writePlaces(out, places, () => {}),
    read(from) {
      from.throttle()
      const directories = from.list(() => {
        accept(from.int16())
        from.text()
        return readPlaces(from, (place) => {
          const bytes = Number(from.int64())
          from.int64()
          return from.flag() ? { ...place, bytes: 0 } : { ...place, bytes }
        })
      })
      return directories.flat()
    },
  }
}
