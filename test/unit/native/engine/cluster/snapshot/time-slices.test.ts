import { expect, test } from 'vitest'
import { TimeSlices } from '../../../../../../src/native/engine/cluster/snapshot/time-slices.ts'
import { EventQueue } from '../../../../../../src/testing/simulation/world/event-queue.ts'

const CHUNK_BYTES = 16 * 1024

/** How many chunks the slice after a turn of this length has, if each chunk takes a millisecond. */
function chunksAfter(turnMs: number): number {
  let now = 0
  const slices = new TimeSlices({ clock: { now: () => now, wallTime: () => now }, scheduler: new EventQueue() })
  now += turnMs
  let chunks = 0
  for (slices.begin(0, 0); slices.goesOn(chunks * CHUNK_BYTES); now++) chunks++
  return chunks
}

test.each([
  { turnMs: 0, chunks: 2, what: 'an idle node still writes 32 KiB in each turn' },
  { turnMs: 40, chunks: 10, what: 'a busy node gives a snapshot a quarter of the time of its other work' },
  { turnMs: 10_000, chunks: 32, what: 'a node writes at most 512 KiB of a snapshot in one turn' },
])('$what', ({ turnMs, chunks }) => {
  expect(chunksAfter(turnMs)).toBe(chunks)
})

/** How many milliseconds a snapshot of 100 MB takes while the log grows at this rate, if writing takes no time. */
function durationWith(loggedPerMs: number, burstBytes = 0, bytesOfLogged = 1): number {
  const time = new EventQueue()
  const slices = new TimeSlices({ clock: time, scheduler: time }, bytesOfLogged)
  let [bytes, endedAt] = [0, 0]
  const slice = (): void => {
    const logged = loggedPerMs * (1 + time.now()) + (time.now() > 100 ? burstBytes : 0)
    for (slices.begin(bytes, logged); slices.goesOn(bytes);) bytes += CHUNK_BYTES
    endedAt = time.now()
    if (bytes < 100e6) slices.plan(bytes, slice)
  }
  slice()
  while (time.step(60_000));
  return endedAt
}

test('a busy node writes a snapshot at twice the rate of its log or at least 8 MiB a second, and an idle node without a pause', () => {
  expect(durationWith(20_000)).toBeCloseTo(100e6 / (2 * 20_000), -2)
  expect(durationWith(1000)).toBeCloseTo(100e6 / 8192, -3)
  expect(durationWith(0)).toBeLessThan(100)
})

test('a snapshot that is small beside its log is written more slowly, so that it takes less from the writes', () => {
  expect(durationWith(40_000, 0, 1 / 4)).toBeCloseTo(100e6 / 20_000, -2)
})

test('a snapshot goes on at 8 MiB a second after a burst of writes', () => {
  expect(durationWith(10, 200e6)).toBeCloseTo(100e6 / 8192, -3)
})
