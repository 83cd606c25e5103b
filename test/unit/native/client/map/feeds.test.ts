import { expect, test } from 'vitest'
import { setFeed } from '../../../../../src/native/client/map/feeds.ts'
import type { Router } from '../../../../../src/native/client/route/router.ts'

const FEED = { to: { kind: 'queue', name: 'jobs', rules: undefined }, existing: false, isOfEntities: false } as const

test.each([
  ['duplicate', true],
  ['ok', false],
])('while a shard is down and the others answer %s, a feed counts as set: %s', async (status, isSet) => {
  const asked: number[] = []
  const router = {
    whenReady: async () => [0, 1, 2],
    isDown: (shard: number) => shard === 1,
    ask: (_: unknown, shard: number) =>
      new Promise((resolve) => asked.push(shard) && shard !== 1 && resolve({ status })),
  } as unknown as Router
  let hasEnded = false
  void setFeed({ router, targets: () => ({ prepareTarget: async () => {} }) }, 'stock', FEED, {}).then(() => {
    hasEnded = true
  })
  for (let turn = 0; turn < 100; turn++) await Promise.resolve()
  expect([hasEnded, asked.toSorted((one, other) => one - other)]).toEqual([isSet, [0, 1, 2]])
})
