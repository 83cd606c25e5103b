import { expect, test } from 'vitest'
import { defineMap } from '../../../../../src/entry/index.ts'
import { Log } from '../../../../../src/telemetry/log/log.ts'
import { openWorld, replacing } from '../../entity/world.ts'

test('new maps whose first calls come together share one list, and each gets its own verdict', async () => {
  let lists = 0
  const world = openWorld(({ maps }) => ({
    maps: replacing(maps, {
      list: async (options) => {
        if (options.enough === 1) lists++
        await world.sleep(10)
        return (await maps.list?.(options)) ?? []
      },
    }),
  }))
  await world.until(world.open().map(defineMap('m0')).set('a', 1))
  const troupe = world.openWith({ log: new Log({ wallTime: () => 0 }, () => {}) })
  const calls = Array.from({ length: 50 }, (_, at) => troupe.map(defineMap(`m${at}`, { placement: 'p' })).set('a', 1))
  const [hiding, ...others] = await world.until(Promise.allSettled(calls))
  expect(hiding).toMatchObject({ reason: { code: 'CONVERTED' } })
  expect(others.filter(({ status }) => status === 'rejected')).toEqual([])
  // The gate looks again before it refuses.
  expect(lists).toBe(2)
})
