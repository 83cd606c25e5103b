import { expect, test } from 'vitest'
import type { Prepared } from '../../../../../src/native/client/commit/attempt.ts'
import { dated } from '../../../../../src/native/client/commit/lifetimes.ts'
import { COMMAND } from '../../../../../src/native/format/command/command.ts'
import { KEY_COMMAND } from '../../../../../src/native/format/command/key.ts'

const HOUR = 3_600_000_000
/** The keys of the shards 0 and 1 expire. */
const PARTS = new Map([KEY_COMMAND.put, KEY_COMMAND.put, COMMAND.set].map((kind, at) => [at, [{ kind, encode() {} }]]))

/** Returns the moments of shards that were asked at 0 ms and have answered at 8 ms, for a decision at 10 ms. */
function moments(...shards: [date: number, lead?: number][]): unknown[] {
  const tickets = shards.map(([date, lead = 0], shard): Prepared => {
    return { shard, isRanged: false, number: date + lead, date, sentAt: 0, answeredAt: 8 }
  })
  return dated(tickets, PARTS, 10).map(({ since }) => since)
}

test('all shards with keys that expire count from the latest of their tickets', () => {
  expect(moments([2000], [7000], [9000])).toEqual([7000, 7000, undefined])
})

test('a shard whose time is ahead of the calendar gets the same moment in its own time', () => {
  expect(moments([2000, HOUR], [7000])).toEqual([7000 + HOUR, 7000])
})

test('a shard whose clock is behind gets a time that it has reached before the decision', () => {
  expect(moments([2000], [HOUR])).toEqual([4000, HOUR])
})
