import { expect, test } from 'vitest'
import { Portions } from '../../../../src/cluster/snapshot/portions.ts'

const CHUNK_BYTES = 16 * 1024

/** How many chunks the portion after a turn of this length has, if each chunk takes a millisecond. */
function chunksAfter(turnMs: number): number {
  let now = 0
  const portions = new Portions({ now: () => now, wallTime: () => now })
  now += turnMs
  let chunks = 0
  for (portions.begin(0); portions.goesOn(chunks * CHUNK_BYTES); now++) chunks++
  return chunks
}

test.each([
  { turnMs: 0, chunks: 2, what: 'an idle node still writes 32 KiB in each turn' },
  { turnMs: 40, chunks: 10, what: 'a busy node gives a snapshot a quarter of the time of its other work' },
  { turnMs: 10_000, chunks: 32, what: 'a node writes at most 512 KiB of a snapshot in one turn' },
])('$what', ({ turnMs, chunks }) => {
  expect(chunksAfter(turnMs)).toBe(chunks)
})
