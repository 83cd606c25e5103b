import { expect, test, vi } from 'vitest'
import { footprintOf, Reclaimer } from '../../../../../../src/native/engine/cluster/snapshot/reclaimer.ts'

test('a node with unused room in its cold files replaces only the snapshots of loaded groups that keep such room', () => {
  let now = 0
  const clock = { now: () => now, wallTime: () => now }
  const blocks = { storedBytes: 10_000, unusedBytes: 15_000, closeGaps: vi.fn<() => void>() }
  const log = { loggedBytes: 0, stagedBytes: 0, usedBytes: 0, isBlocked: false, claim: () => true, shrink() {} }
  const reclaimer = new Reclaimer(clock, log, 1000, blocks)
  const sizes = { dataBytes: 9000, saved: { bytes: 9000, dataBytes: 9000 }, isSaving: false }
  const holding = (staleBytes: number, isWell: boolean) => ({ ...sizes, staleBytes, isWell, save: vi.fn<() => void>() })
  const holdings = [holding(5000, true), holding(10_000, false), holding(0, true)]
  for (; now <= 5000; now += 5000)
    reclaimer.review(holdings, { ...footprintOf(holdings), roomBytes: 1e9, spareBytes: 1e9 })
  expect(blocks.closeGaps).toHaveBeenCalledOnce()
  expect(holdings.map(({ save }) => save.mock.calls.length)).toEqual([1, 0, 0])
})

/** Reviews a node each second, and returns the second in which it begins to free its disk. */
function firstTidying({
  usedBytes = 0,
  unusedBytes = 0,
  deletedBytes = 0,
  spareBytes = 1e9,
  startsFor = 0,
  burstAt = -1,
  copiesFor = 0,
}): number {
  let second = 0
  const now = () => 1000 * second
  const tidy = vi.fn<() => void>()
  const log = { loggedBytes: 0, stagedBytes: 0, usedBytes, isBlocked: false, claim: () => true, shrink: tidy }
  const blocks = { storedBytes: 8 * unusedBytes, unusedBytes, closeGaps: tidy }
  const reclaimer = new Reclaimer({ now, wallTime: now }, log, 1000, blocks)
  for (; second < 400 && tidy.mock.calls.length === 0; second++) {
    if (second === burstAt) log.loggedBytes += usedBytes
    const dataBytes = 100 + (second === 0 ? deletedBytes : 0)
    const holdings = [{ dataBytes, saved: { bytes: 0, dataBytes: 0 }, isSaving: false, isWell: true, save() {} }]
    reclaimer.review(
      holdings,
      { ...footprintOf(holdings), roomBytes: 1e9, spareBytes },
      second < startsFor,
      second >= copiesFor,
    )
  }
  return second - 1
}

test('a sweep waits for a member that copies, but not for ever, not after deletions, and not on a full disk', () => {
  expect(firstTidying({ usedBytes: 20_000, deletedBytes: 5000, copiesFor: 60 })).toBe(10)
  expect(firstTidying({ usedBytes: 40_000, copiesFor: 60 })).toBe(60)
  expect(firstTidying({ usedBytes: 40_000, copiesFor: 1000 })).toBe(305)
  expect(firstTidying({ usedBytes: 20_000, spareBytes: 1000, copiesFor: 60 })).toBe(0)
})

test('a node keeps a log of overwritten data through a short pause, but no deleted data, and nothing on a full disk', () => {
  expect(firstTidying({ usedBytes: 20_000 })).toBe(35)
  expect(firstTidying({ usedBytes: 20_000, burstAt: 20 })).toBe(35)
  expect(firstTidying({ usedBytes: 20_000, deletedBytes: 5000 })).toBe(10)
  expect(firstTidying({ usedBytes: 40_000 })).toBe(5)
  expect(firstTidying({ usedBytes: 20_000, spareBytes: 1000 })).toBe(0)
})

test('a node that starts tidies its cold files once it has caught up, after 30 s, or if its disk is short of room', () => {
  expect(firstTidying({ unusedBytes: 20_000, startsFor: 12 })).toBe(12)
  expect(firstTidying({ unusedBytes: 20_000, startsFor: 100 })).toBe(30)
  expect(firstTidying({ unusedBytes: 20_000, startsFor: 100, spareBytes: 30_000 })).toBe(5)
})

test.each([
  { roomBytes: 1200, order: ['received', 'unsaved'] },
  { roomBytes: 900, order: [] },
])(
  'a full node with $roomBytes bytes of room saves these of two groups of 1,000 bytes: $order',
  ({ roomBytes, order }) => {
    const log = { loggedBytes: 0, stagedBytes: 0, usedBytes: 3000, isBlocked: false, claim: () => true, shrink() {} }
    const saves: string[] = []
    const holdings = Object.entries({ unsaved: 0, received: 1000 }).map(([name, bytes]) => ({
      dataBytes: 1000,
      saved: { bytes, dataBytes: bytes },
      isSaving: false,
      isWell: true,
      save: () => void saves.push(name),
    }))
    const reclaimer = new Reclaimer({ now: () => 0, wallTime: () => 0 }, log, 1000)
    reclaimer.review(holdings, { ...footprintOf(holdings), roomBytes, spareBytes: -1 })
    expect(saves).toEqual(order)
  },
)
