import { expect, test } from 'vitest'
import { defineMap } from '../../../../src/api/data/map/map.ts'
import { memoryDriver } from '../../../../src/entry/testing/memory.ts'
import { open } from '../../../../src/platform/open.ts'

test('writes with and without `ack` count in one series, because Prometheus drops a repeated one', async () => {
  await using troupe = await open({ driver: memoryDriver() })
  const users = troupe.map(defineMap<string>('users'))
  for (const options of [{}, { ack: 'all' }] as const) {
    await users.set('ann', 'Ann', options)
    await users.delete('ann', options)
  }
  const { body } = await troupe.metrics()
  expect(body.split('\n').filter((line) => line.startsWith('troupe_operation_duration_seconds_count'))).toEqual([
    'troupe_operation_duration_seconds_count{kind="map",name="users",operation="set"} 2',
    'troupe_operation_duration_seconds_count{kind="map",name="users",operation="delete"} 2',
  ])
})
