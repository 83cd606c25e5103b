import { expect, test, vi } from 'vitest'
import { SeededRandom } from '../../src/base/random.ts'
import { Shard } from '../../src/native/engine/machine/shard/shard.ts'
import { compare, drawProgram } from '../workload/runner/differing.ts'

/** Numbers at the limits of their types, as bytes of a command. */
const EXTREMES = [
  [0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x1f, 0],
  [0, 0, 0, 0, 0, 0, 0x10, 0],
  [0, 0, 0, 0, 1, 0, 0, 0],
  [0, 0, 0, 0, 0, 0, 0, 0],
  [0xff, 0xff, 0xff, 0xff],
  [0xff],
  [0],
]
/** The length of the head of a log entry, and of the length of its first command. */
const HEAD_BYTES = 17

/** Returns the log entries that a shard executes during a random program. */
async function entriesOf(seed: number): Promise<readonly Uint8Array[]> {
  const { mock } = vi.spyOn(Shard.prototype, 'apply')
  await compare(drawProgram(seed, 60))
  const counts = new Map<unknown, number>()
  for (const shard of mock.contexts) counts.set(shard, (counts.get(shard) ?? 0) + 1)
  const [busiest] = [...counts].sort(([, one], [, other]) => other - one)[0] ?? []
  const entries = mock.calls.filter((_, at) => mock.contexts[at] === busiest).map(([entry]) => entry)
  vi.restoreAllMocks()
  return entries
}

function damaged(entry: Uint8Array, random: SeededRandom): Uint8Array {
  const bytes = EXTREMES[random.below(EXTREMES.length)] ?? []
  const room = entry.length - HEAD_BYTES - bytes.length
  const copy = entry.slice()
  // Half of the damage is in the first command, which begins with its session.
  const part = random.below(2) === 0 ? Math.min(room, 32) : room
  if (room > 0) copy.set(bytes, HEAD_BYTES + random.below(part))
  return copy
}

test('whatever numbers the commands of a client have, a shard executes them, and its state can be stored and loaded', async () => {
  const random = new SeededRandom(1)
  const entries = await entriesOf(5)
  expect(entries.length).toBeGreaterThan(10)
  for (let round = 0; round < 30; round++) {
    const shard = new Shard()
    for (const entry of entries) shard.apply(random.next() < 0.4 ? damaged(entry, random) : entry, () => {})
    const loaded = new Shard()
    loaded.restore(Array.from(shard.freeze().chunks(), (chunk) => chunk.slice()))
    expect(loaded.digest(), `round ${round}`).toBe(shard.digest())
  }
})
