import { setFlagsFromString } from 'node:v8'
import { runInNewContext } from 'node:vm'
import { expect, test } from 'vitest'
import { defineMap } from '../../src/api/data/map/map.ts'
import { sizeOf } from '../campaign.ts'
import { staged } from './stage.ts'

const KEYS = sizeOf('scan', 1_000_000)
const AT_ONCE = 1000
const MEASUREMENTS = 20
/** A million of these values would take ten times as much memory as the client may use. */
const VALUE = 'x'.repeat(200)
const MOST_GROWTH_MB = 20

const keyOf = (at: number): string => String(at).padStart(8, '0')

/** The memory that this process still uses after a garbage collection. */
function usedMb(): number {
  setFlagsFromString('--expose-gc')
  // The second collection waits until the buffers that the first one found are freed.
  runInNewContext('gc(); gc()')
  const { heapUsed, arrayBuffers } = process.memoryUsage()
  return (heapUsed + arrayBuffers) / 2 ** 20
}

for (const sharding of ['hash', 'range'] as const) {
  test(
    `a scan yields each key of a large map once and in order, while the memory of the client stays constant: ${sharding}`,
    staged(async (stage) => {
      const cluster = await stage.cluster({ size: 1 })
      const troupe = await cluster.client()
      const rows = defineMap<string>('rows', { sharding })
      const map = troupe.map(rows)
      await map.set(keyOf(0), VALUE)
      if (sharding === 'range') await troupe.cluster.split(rows, keyOf(Math.ceil(KEYS / 2)))
      for (let first = 0; first < KEYS; first += AT_ONCE) {
        const count = Math.min(AT_ONCE, KEYS - first)
        await Promise.all(Array.from({ length: count }, (_, at) => map.set(keyOf(first + at), VALUE)))
      }
      const before = usedMb()
      let [scanned, wrong, most] = [0, 0, before]
      for await (const { key, value } of map.scan()) {
        if (key !== keyOf(scanned) || value !== VALUE) wrong++
        if (scanned++ % Math.ceil(KEYS / MEASUREMENTS) === 0) most = Math.max(most, usedMb())
      }
      expect({ scanned, wrong }).toEqual({ scanned: KEYS, wrong: 0 })
      stage.measure(`${sharding}ClientGrowthMb`, most - before, MOST_GROWTH_MB)
    }),
  )
}
