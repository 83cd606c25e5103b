import { expect } from 'vitest'
import { compareDots } from '../../../../../../src/base/causality/dot.ts'
import { SeededRandom } from '../../../../../../src/base/random.ts'
import type { EventualStep } from '../../../../../../src/contract/model/eventual/step.ts'
import type { Change } from '../../../../../../src/native/engine/protocol/eventual/entries.ts'
import { EventualReplica, NO_JOURNAL } from '../../../../../../src/native/engine/protocol/eventual/replica.ts'
import { testSeeds } from '../../../../../seeds.ts'
import { decoded, encoded } from './replicas.ts'

type Draw = (random: SeededRandom) => EventualStep

const bytes = (random: SeededRandom): Uint8Array => Uint8Array.of(random.below(256))
const name = (random: SeededRandom): string => `${random.below(3)}\0`
const orRemove =
  (draw: Draw, path: (random: SeededRandom) => string = () => ''): Draw =>
  (random) =>
    random.next() < 0.3 ? { type: 'remove', path: path(random) } : draw(random)

const TYPES: Readonly<Record<string, Draw>> = {
  counter: orRemove((random) => ({ type: 'count', path: '', by: random.below(9) - 4 })),
  flag: orRemove(() => ({ type: 'add', path: '' })),
  set: orRemove((random) => ({ type: 'add', path: name(random) }), name),
  register: orRemove((random) => ({ type: 'replace', path: '', value: bytes(random) })),
  'map of counters': orRemove((random) => ({ type: 'count', path: name(random), by: 1 }), name),
  'key that keeps both values': orRemove((random) => ({ type: 'beside', value: bytes(random) })),
  'key whose last writer wins': (random) => ({
    type: 'newest',
    value: random.next() < 0.3 ? undefined : bytes(random),
  }),
}

/** Returns the changes of three replicas, each of which knows some changes of the others. */
function changesOf(draw: Draw, random: SeededRandom): readonly Change[] {
  const replicas = [1, 2, 3].map((life) => new EventualReplica(life, NO_JOURNAL))
  const changes: Change[] = []
  for (let round = 0; round < 6; round++) {
    for (const replica of replicas) {
      for (const change of changes) if (random.next() < 0.2) replica.apply(encoded(change), 0)
      const write = { map: 'map', key: 'key', context: [], steps: [draw(random)], shown: 0 }
      changes.push(decoded(replica.write(write, { now: 0, wallTime: 1e12 + random.below(100) }).change))
    }
  }
  return changes
}

function stateAfter(changes: readonly Change[]): unknown {
  const replica = new EventualReplica(4, NO_JOURNAL)
  for (const change of changes) replica.apply(encoded(change), 0)
  return replica.entries.get('map', 'key')?.items.toSorted(compareDots)
}

function shuffled(changes: readonly Change[], random: SeededRandom): readonly Change[] {
  const drawn = changes.map((change) => ({ change, place: random.next() }))
  return drawn.sort((one, other) => one.place - other.place).map(({ change }) => change)
}

/** Joins changes into one. */
function joined(changes: readonly Change[]): Change {
  const replica = new EventualReplica(4, NO_JOURNAL)
  for (const change of changes) replica.apply(encoded(change), 0)
  const added = replica.entries.get('map', 'key')?.items ?? []
  return { map: 'map', key: 'key', added, removed: changes.flatMap(({ removed }) => removed) }
}

for (const [type, draw] of Object.entries(TYPES))
  testSeeds(`the merge of a ${type} is commutative, associative and idempotent`, 30, (seeds) => {
    for (const seed of seeds) {
      const random = new SeededRandom(seed)
      const changes = changesOf(draw, random)
      const state = stateAfter(changes)
      const mixed = shuffled(changes, random)
      const cut = random.below(mixed.length)
      expect(stateAfter(mixed)).toEqual(state)
      expect(stateAfter([joined(mixed.slice(cut)), joined(mixed.slice(0, cut))])).toEqual(state)
      expect(stateAfter([...changes, ...mixed])).toEqual(state)
    }
  })
