import { expect, test } from 'vitest'
import { HINT_MS } from '../../../../../../src/native/engine/protocol/eventual/hints.ts'
import { Replicas } from './replicas.ts'

function write(replicas: Replicas, at: number, count: number, prefix = 'key'): void {
  for (let key = 0; key < count; key++)
    replicas.write(at, `${prefix}-${key}`, [{ type: 'replace', path: '', value: Uint8Array.of(at) }])
  replicas.settle(500)
}

function replicasOf(count: number): Replicas {
  const replicas = new Replicas(count, 1)
  replicas.room = Number.POSITIVE_INFINITY
  return replicas
}

/** Connects all replicas, and checks that they soon have the same data. Returns how many bytes they have sent. */
function reunite(replicas: Replicas, ms = 1500): number {
  const { bytes } = replicas
  replicas.heal()
  replicas.settle(ms)
  expect(new Set(replicas.sites.map(({ replica }) => replica.entries.digests.ofParts().join())).size).toBe(1)
  return replicas.bytes - bytes
}

test('hints bring the writes and deletions of both sides of a partition, so that comparisons find nothing', {
  tags: 'long',
}, () => {
  const replicas = replicasOf(2)
  write(replicas, 0, 10)
  replicas.isolate('n1')
  replicas.write(0, 'key-0', [{ type: 'remove', path: '' }])
  for (let round = 0; round < 2; round++) write(replicas, 0, 2500, 'both')
  write(replicas, 1, 100, 'both')
  reunite(replicas)
  expect([replicas.repairs, replicas.hints]).toEqual([0, { stored: 2601, delivered: 2601, dropped: 0 }])
  expect([replicas.itemsOf(1, 'key-0').length, replicas.site(1).replica.aging.conflicts.size]).toEqual([0, 100])
})

test('above their limit, hints are dropped, and a comparison brings the missed writes', { tags: 'long' }, () => {
  const replicas = replicasOf(2)
  replicas.isolate('n2')
  write(replicas, 0, 2500, 'k'.repeat(4000))
  const { stored } = replicas.hints
  expect(stored).toBeLessThan(2100)
  reunite(replicas)
  expect([replicas.repairs, replicas.hints]).toEqual([2500, { stored, delivered: 0, dropped: stored }])
  replicas.isolate('n2')
  write(replicas, 0, 2000, 'k'.repeat(4000))
  reunite(replicas)
  expect(replicas.hints.delivered).toBe(2000)
})

test('hints expire after an hour, and the comparison in their place sends several times as many bytes', {
  tags: 'long',
}, () => {
  const replicas = replicasOf(2)
  write(replicas, 0, 20_000)
  const [hinted = 0, compared = 0] = [HINT_MS / 2, HINT_MS].map((ms) => {
    replicas.isolate('n2')
    write(replicas, 0, 200)
    replicas.now += ms
    replicas.review()
    return reunite(replicas)
  })
  expect([replicas.repairs, replicas.hints]).toEqual([200, { stored: 400, delivered: 200, dropped: 200 }])
  expect(compared).toBeGreaterThan(3 * hinted)
})

test('a replica that left later keeps its hints when those of another one expire', () => {
  const replicas = replicasOf(3)
  replicas.isolate('n2')
  write(replicas, 0, 30)
  replicas.now += HINT_MS / 2
  replicas.isolate('n3')
  write(replicas, 0, 10)
  replicas.now += HINT_MS / 2
  replicas.review()
  reunite(replicas, 5000)
  expect(replicas.hints).toEqual({ stored: 70, delivered: 10, dropped: 60 })
})

test('a comparison replaces a handoff whose answer is lost', () => {
  const replicas = replicasOf(2)
  replicas.isolate('n2')
  write(replicas, 0, 10)
  replicas.heal()
  replicas.review()
  replicas.refused = 1
  replicas.deliver()
  replicas.refused = 0
  reunite(replicas, 12_000)
  expect([replicas.repairs, replicas.hints]).toEqual([10, { stored: 10, delivered: 0, dropped: 10 }])
})
