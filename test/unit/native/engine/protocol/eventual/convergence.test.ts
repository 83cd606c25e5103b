import { isDeepStrictEqual } from 'node:util'
import { describe, expect, test } from 'vitest'
import * as Y from 'yjs'
import { crdt } from '../../../../../../src/api/data/crdt/catalogue.ts'
import { type Crdt, newestFirst } from '../../../../../../src/api/data/crdt/crdt.ts'
import type { Dot } from '../../../../../../src/base/causality/dot.ts'
import type { VersionVector } from '../../../../../../src/base/causality/version-vector.ts'
import type { SeededRandom } from '../../../../../../src/base/random.ts'
import { ValueCodec } from '../../../../../../src/base/value/codec.ts'
import { type EventualItem, isDead } from '../../../../../../src/contract/model/eventual/item.ts'
import type { EventualStep } from '../../../../../../src/contract/model/eventual/step.ts'
import { sizeOf } from '../../../../../campaign.ts'
import { Replicas } from './replicas.ts'

/** How many operations each test makes. A campaign sets 100,000. */
const OPERATIONS = sizeOf('crdts', 1000)
const SITES = 7
const codec = new ValueCodec()

/** An operation, with what its replica had seen before. */
interface Operation<Action> {
  readonly action: Action
  readonly steps: readonly EventualStep[]
  readonly dot: Dot
  readonly stamp: number
  readonly seen: VersionVector
}

type History<Action> = ReadonlyMap<string, readonly Operation<Action>[]>

/** Makes random operations on all replicas, while connections break. Returns the operations of each key. */
function run<Action>(
  replicas: Replicas,
  draw: (random: SeededRandom) => Action,
  stepsOf: (action: Action, key: string, at: number) => readonly EventualStep[],
): History<Action> {
  const { random } = replicas
  const keys = new Map<string, Operation<Action>[]>()
  for (let count = 0; count < OPERATIONS; count++) {
    const at = random.below(SITES)
    const key = `key-${random.below(Math.ceil(OPERATIONS / 200))}`
    const action = draw(random)
    const known = keys.get(key) ?? []
    keys.set(key, known)
    const seen = replicas.site(at).replica.seen.copy()
    for (const item of replicas.itemsOf(at, key)) addCounted(seen, item, known)
    const steps = stepsOf(action, key, at)
    const context = steps.some(({ type }) => type === 'beside') ? replicas.itemsOf(at, key).slice() : []
    known.push({ action, steps, seen, ...replicas.write(at, key, steps, context) })
    for (let frames = random.below(8); frames > 0; frames--) replicas.deliver()
    if (random.next() < 0.05) replicas.now += random.below(2000)
    if (random.next() < 0.02) replicas.review()
    if (random.next() < 0.005) replicas.isolate(...replicas.sites.slice(random.below(SITES)).map(({ name }) => name))
    if (random.next() < 0.005) replicas.heal()
    if (random.next() < 0.02) replicas.forget()
  }
  replicas.heal()
  replicas.settle()
  return keys
}

/** Adds the additions whose sum a replica has, although it may have got only the sum. */
function addCounted(seen: VersionVector, item: EventualItem, operations: readonly Operation<unknown>[]): void {
  const { life, number, path, count } = item
  if (count === undefined) return
  for (const { dot, steps } of operations) {
    const isPart = dot.life === life && dot.number >= number && dot.number <= count.latest
    if (isPart && steps.some((step) => step.type === 'count' && step.path === path)) seen.add(dot)
  }
}

/** The replicas and keys whose values differ from those that the model computes. */
function differing<Action>(
  replicas: Replicas,
  keys: History<Action>,
  read: (key: string, at: number) => unknown,
  model: (operations: readonly Operation<Action>[]) => unknown,
): readonly unknown[] {
  const digests = replicas.sites.map(({ replica }) => replica.entries.digests.ofParts().join())
  const different = digests.filter((digest) => digest !== digests[0])
  const incomplete = replicas.sites.filter(({ replica }) => replica.seen.size !== SITES)
  const wrong = Array.from(keys, ([key, operations]) => {
    const expected = model(operations)
    const found = replicas.sites.map((_, at) => read(key, at))
    return found.every((value) => isDeepStrictEqual(value, expected)) ? [] : [{ key, found, expected }]
  })
  return [...different, ...incomplete, ...wrong.flat()]
}

function reader<Value>(replicas: Replicas, type: Crdt<Value, unknown>) {
  return (key: string, at: number): Value =>
    type.read({ items: replicas.itemsOf(at, key).filter((item) => !isDead(item)), path: '', codec })
}

/** Returns the steps of what `change` does to a draft. */
function stepsBy<Draft>(type: Crdt<unknown, Draft>, change: (draft: Draft) => void): readonly EventualStep[] {
  const steps: EventualStep[] = []
  change(type.draft({ steps, path: '', codec }))
  return steps
}

/** The operations that no other one had seen, among those that replace each other. */
function survivors<Action>(operations: readonly Operation<Action>[]): readonly Operation<Action>[] {
  return operations.filter(({ dot }) => !operations.some((other) => other.dot !== dot && other.seen.has(dot)))
}

function newestOf<Action>(operations: readonly Operation<Action>[]): Operation<Action> | undefined {
  return operations.toSorted((a, b) => b.stamp - a.stamp || b.dot.life - a.dot.life || b.dot.number - a.dot.number)[0]
}

describe('seven replicas agree with a sequential model', () => {
  test('replicas of a counter agree on the sum of all additions that no reset has seen', () => {
    const replicas = new Replicas(SITES, 1)
    const type = crdt.counter()
    const keys = run(
      replicas,
      (random) => (random.next() < 0.05 ? 'reset' : random.below(21) - 10),
      (by) => (by === 'reset' ? [{ type: 'remove', path: '' }] : stepsBy(type, (draft) => draft.add(by))),
    )
    expect(
      differing(replicas, keys, reader(replicas, type), (operations) => {
        const resets = operations.filter(({ action }) => action === 'reset')
        const isReset = ({ dot }: Operation<unknown>): boolean => resets.some(({ seen }) => seen.has(dot))
        return operations.reduce((sum, one) => (one.action === 'reset' || isReset(one) ? sum : sum + one.action), 0)
      }),
    ).toEqual([])
  })

  test('replicas of a document of Yjs agree with one document that has got all edits in their order', {
    tags: 'long',
  }, () => {
    const replicas = new Replicas(SITES, 8)
    const { random } = replicas
    const type = crdt.yjs(Y)
    const read = reader(replicas, type)
    const contentOf = (doc: Y.Doc): unknown => [doc.getText('text').toJSON(), doc.getArray('list').toJSON()]
    let edits = 0
    const edit = (updates: Uint8Array[], key: string, at: number): readonly EventualStep[] => {
      const doc = read(key, at)
      doc.clientID = ++edits
      doc.on('update', (update: Uint8Array) => updates.push(update))
      const part = random.next() < 0.5 ? doc.getText('text') : doc.getArray<number>('list')
      if (part.length > 0 && random.next() < 0.3) part.delete(random.below(part.length), 1)
      else if (part instanceof Y.Text) part.insert(random.below(part.length + 1), `${edits}`)
      else part.insert(random.below(part.length + 1), [edits])
      return stepsBy(type, (draft) => (random.next() < 0.2 ? draft.save(doc) : draft.apply(Y.mergeUpdates(updates))))
    }
    const keys = run(replicas, (): Uint8Array[] => [], edit)
    const model = (operations: readonly Operation<Uint8Array[]>[]): unknown => {
      const doc = new Y.Doc()
      for (const update of operations.flatMap(({ action }) => action)) Y.applyUpdate(doc, update)
      return contentOf(doc)
    }
    expect(differing(replicas, keys, (key, at) => contentOf(read(key, at)), model)).toEqual([])
  })

  test('replicas agree that a flag is on if somebody has turned it on, and nobody who knew of that has turned it off', {
    tags: 'long',
  }, () => {
    const replicas = new Replicas(SITES, 2)
    const type = crdt.flag()
    const keys = run(
      replicas,
      (random) => random.next() < 0.5,
      (isOn) => stepsBy(type, (draft) => (isOn ? draft.enable() : draft.disable())),
    )
    expect(
      differing(replicas, keys, reader(replicas, type), (operations) =>
        survivors(operations).some(({ action }) => action),
      ),
    ).toEqual([])
  })

  test('replicas agree that a set has an element if nobody who knew of its last addition has removed it', {
    tags: 'long',
  }, () => {
    const replicas = new Replicas(SITES, 3)
    const type = crdt.set<string>()
    const elements = ['a', 'b', 'c', 'd', 'e', 'f', 'g', 'h']
    const keys = run(
      replicas,
      (random) => ({ element: elements[random.below(8)] ?? '', isAdded: random.next() < 0.6 }),
      ({ element, isAdded }) => stepsBy(type, (draft) => (isAdded ? draft.add(element) : draft.delete(element))),
    )
    const isIn = (operations: readonly Operation<{ readonly isAdded: boolean }>[]): boolean =>
      survivors(operations).some(({ action }) => action.isAdded)
    expect(
      differing(
        replicas,
        keys,
        reader(replicas, type),
        (operations) =>
          new Set(elements.filter((element) => isIn(operations.filter(({ action }) => action.element === element)))),
      ),
    ).toEqual([])
  })

  test('replicas of a register agree on the newest value that nobody has replaced', () => {
    const replicas = new Replicas(SITES, 4)
    const type = crdt.register<number>()
    let last = 0
    const keys = run(
      replicas,
      () => ++last,
      (value) => stepsBy(type, (draft) => draft.set(value)),
    )
    expect(
      differing(replicas, keys, reader(replicas, type), (operations) => newestOf(survivors(operations))?.action),
    ).toEqual([])
  })

  test('replicas that keep both values agree on all values that no writer has read', () => {
    const replicas = new Replicas(SITES, 7)
    let last = 0
    const keys = run(
      replicas,
      () => ++last,
      (value) => [{ type: 'beside', value: codec.encode(value) }],
    )
    const read = (key: string, at: number): unknown =>
      new Set(replicas.itemsOf(at, key).map(({ value }) => codec.decode(value)))
    const model = (operations: readonly Operation<number>[]): unknown =>
      new Set(survivors(operations).map(({ action }) => action))
    expect(differing(replicas, keys, read, model)).toEqual([])
  })

  test('replicas agree on the newest value or deletion of a key', () => {
    const replicas = new Replicas(SITES, 5)
    let last = 0
    const keys = run(
      replicas,
      (random) => (random.next() < 0.2 ? undefined : ++last),
      (value) => [{ type: 'newest', value: value === undefined ? undefined : codec.encode(value) }],
    )
    const read = (key: string, at: number): unknown => {
      const [newest] = newestFirst(replicas.itemsOf(at, key))
      return newest === undefined || isDead(newest) ? undefined : codec.decode(newest.value)
    }
    expect(differing(replicas, keys, read, (operations) => newestOf(survivors(operations))?.action)).toEqual([])
  })

  test('when one replica removes a name from a map and another adds to its value at the same time, all replicas keep the addition', {
    tags: 'long',
  }, () => {
    const replicas = new Replicas(SITES, 6)
    const type = crdt.map(crdt.object({ visits: crdt.counter(), names: crdt.set<number>() }))
    const names = ['x', 'y', 'z']
    const keys = run(
      replicas,
      (random) => ({ name: names[random.below(3)] ?? '', kind: random.below(10), element: random.below(5) }),
      ({ name, kind, element }) =>
        stepsBy(type, (draft) => {
          if (kind === 0) draft.delete(name)
          else if (kind < 5) draft.get(name).visits.add(element)
          else draft.get(name).names.add(element)
        }),
    )
    expect(
      differing(replicas, keys, reader(replicas, type), (operations) => {
        const values = names.map((name) => {
          const own = operations.filter(({ action }) => action.name === name)
          const removals = own.filter(({ action }) => action.kind === 0)
          const counted = own.filter(({ action: { kind } }) => kind > 0 && kind < 5)
          const left = counted.filter(({ dot }) => !removals.some(({ seen }) => seen.has(dot)))
          const visits = left.reduce((sum, { action }) => sum + action.element, 0)
          const added = [0, 1, 2, 3, 4].filter((element) => {
            const additions = own.filter(({ action }) => action.kind >= 5 && action.element === element)
            return survivors([...additions, ...removals]).some(({ action }) => action.kind >= 5)
          })
          return left.length + added.length === 0 ? [] : [[name, { visits, names: new Set(added) }] as const]
        })
        return new Map(values.flat())
      }),
    ).toEqual([])
  })
})
