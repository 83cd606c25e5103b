/** Redis, used with `ioredis` alone: a stream with a consumer group. */

import { Redis } from 'ioredis'
import { built } from '../harness/built.mjs'

const PREFETCH = 256

/** @param {string} address */
export async function driver(address) {
  return (await built('redis')).redis(address)
}

/**
 * @param {string} address
 * @param {string} value
 */
export async function bare(address, value) {
  const client = new Redis(address, { enableAutoPipelining: true })
  const reader = new Redis(address)
  const bytes = Buffer.from(value)
  for (const queue of ['sent', 'drained']) await client.xgroup('CREATE', `bare-${queue}`, 'workers', '$', 'MKSTREAM')
  return {
    /** @param {number} number */
    set: (number) => client.hset('bare', `key-${number % 1000}`, bytes),
    /** @param {string} queue */
    send: (queue) => client.xadd(`bare-${queue}`, '*', 'value', bytes),
    /**
     * @param {string} queue
     * @param {number} count
     */
    consume: async (queue, count) => {
      const key = `bare-${queue}`
      for (let left = count; left > 0;) {
        const found = await reader.xreadgroup(
          'GROUP',
          'workers',
          'w',
          'COUNT',
          PREFETCH,
          'BLOCK',
          1000,
          'STREAMS',
          key,
          '>',
        )
        const ids = found?.[0]?.[1].map(([id]) => id) ?? []
        await Promise.all(ids.flatMap((id) => [client.xack(key, 'workers', id), client.xdel(key, id)]))
        left -= ids.length
      }
    },
    close: async () => {
      client.disconnect()
      reader.disconnect()
    },
  }
}
