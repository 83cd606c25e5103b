/** Wraps a driver that does not count its calls itself, so that programs on any engine have the same metrics. */

import { required } from '../../base/assert.ts'
import type { CallMeters, Measured } from '../../telemetry/metric/call-meters.ts'
import type { CompleteDriver } from './complete.ts'
import { wrapDriver } from './wrap.ts'

const MAP = {
  get: { kind: 'map', operation: 'get' },
  set: { kind: 'map', operation: 'set' },
  delete: { kind: 'map', operation: 'delete' },
} as const satisfies Readonly<Record<string, Measured>>
const SEND: Measured = { kind: 'queue', operation: 'send' }
const PUBLISH: Measured = { kind: 'topic', operation: 'publish' }
const ACQUIRE: Measured = { kind: 'lock', operation: 'acquire' }

export function measuredDriver(driver: CompleteDriver, meters: CallMeters): CompleteDriver {
  return wrapDriver(driver, {
    maps: (maps) => ({
      get: (map, key, options) => meters.measure(MAP.get, map, () => maps.get(map, key, options)),
      getAs: (map, key, options, convert) =>
        meters.measure(MAP.get, map, () => maps.get(map, key, options)).then(convert),
      set: (map, key, value, options) => meters.measure(MAP.set, map, () => maps.set(map, key, value, options)),
      delete: (map, key, options) => meters.measure(MAP.delete, map, () => maps.delete(map, key, options)),
      writeWithAck: (map, key, value, options) =>
        meters.measure(value === undefined ? MAP.delete : MAP.set, map, () =>
          required(maps.writeWithAck?.(map, key, value, options), 'a write with `ack`'),
        ),
    }),
    queues: (queues) => ({
      send: (queue, message, options) => meters.measure(SEND, queue.name, () => queues.send(queue, message, options)),
    }),
    topics: (topics) => ({
      publish: (topic, record, options) =>
        meters.measure(PUBLISH, topic.name, () => topics.publish(topic, record, options)),
    }),
    locks: (locks) => ({
      acquire: (name, options) => meters.measure(ACQUIRE, name, () => locks.acquire(name, options)),
    }),
  })
}
