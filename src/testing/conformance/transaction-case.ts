/** Conformance cases of transactions. */

import { isTroupeError } from '../../base/error.ts'
import { TURN_LIMIT_MS } from '../../base/limit.ts'
import type {
  Hold,
  Place,
  RangeExpectation,
  ScannedEntry,
  TransactionEffect,
  Written,
} from '../../contract/contract.ts'
import { bytes, type Case, type CaseContext, casesOf, checkEqual, checkRejects, relaxed, take, WHOLE } from './case.ts'
import { LEASE_MS, MESSAGE, only, QueueScene, texts } from './scene.ts'

const ANYWHERE: Place = { map: '', key: '' }

/** A map with the case's name as placement, so that a transaction can change equal keys of several such maps. */
function mapOf({ name }: CaseContext, part = 'map'): string {
  return `${name}-${part}@${name}`
}

function commit(
  context: CaseContext,
  effects: readonly TransactionEffect[],
  options: { readonly fence?: Hold } = {},
): Promise<Written> {
  return context.driver.transactions.commit({ map: mapOf(context), key: 'k' }, effects, options)
}

function set(map: string, value: string, more: { readonly ifRevision?: bigint } = {}): TransactionEffect {
  return { type: 'set', map, key: 'k', value: bytes(value), ...more }
}

/** Returns keys of the case's map in different shards, if the engine has several. */
async function spread(context: CaseContext): Promise<readonly Place[]> {
  const { keys } = await context.driver.transactions.shards(context.name, {})
  return [...new Set(['k', 'l', ...keys.slice(0, 4)])].map((key) => ({ map: mapOf(context), key }))
}

function setAll(places: readonly Place[], value: string): readonly TransactionEffect[] {
  return places.map((place) => ({ type: 'set', ...place, value: bytes(value) }))
}

/** Scans the keys from `b` until `l` for a transaction. */
async function scanned(context: CaseContext): Promise<RangeExpectation> {
  const [map, range] = [mapOf(context), { from: 'b', until: 'l' }]
  const entries: ScannedEntry[] = []
  for await (const entry of context.driver.transactions.scan(map, range, { reverse: false, limit: 100 }))
    entries.push(entry)
  return { type: 'expectRange', map, ...range, entries }
}

/** Acquires a lock in the shard of the key `k`. */
function lockBeside(context: CaseContext): Promise<Hold> {
  const { driver, name } = context
  const options = { permits: 1, of: 1, ttl: relaxed(context, LEASE_MS), lockDelay: 0, wait: true, value: bytes('ann') }
  return driver.locks.acquire(`owner@${name}#k`, options)
}

export const TRANSACTION_CASES: readonly Case[] = casesOf({
  async 'a transaction changes keys of several maps, and sends a message'(context) {
    const { driver, name } = context
    const scene = new QueueScene(context)
    const other = `${name}-other@${name}`
    const message = { ...MESSAGE, payload: bytes('sent') }
    await commit(context, [set(mapOf(context), '1'), { type: 'send', queue: scene.queue, message }, set(other, '2')])
    checkEqual((await driver.maps.get(mapOf(context), 'k', {})).value, bytes('1'), 'the first value')
    checkEqual((await driver.maps.get(other, 'k', {})).value, bytes('2'), 'the second value')
    checkEqual(texts([only(await scene.take(scene.consume(), 1))]), ['sent'], 'the message')
  },
  async 'a transaction of which one condition fails changes nothing'(context) {
    const map = mapOf(context)
    const scene = new QueueScene(context)
    const { revision } = await commit(context, [set(map, '1')])
    const other = set(`${context.name}-other@${context.name}`, '2', { ifRevision: revision })
    const message = { type: 'send', queue: scene.queue, message: MESSAGE } as const
    await checkRejects(commit(context, [message, set(map, '2'), other]), 'CONFLICT')
    checkEqual((await context.driver.maps.get(map, 'k', {})).value, bytes('1'), 'value')
    await scene.checkDrained([], 'messages')
  },
  async 'a transaction fails if a key that it expects was written, deleted or created meanwhile'(context) {
    const { maps } = context.driver
    const [map, other, absent] = [mapOf(context), mapOf(context, 'other'), mapOf(context, 'absent')]
    const expect = (name: string, ifRevision = 0n): TransactionEffect => ({
      type: 'expect',
      map: name,
      key: 'k',
      ifRevision,
    })
    const { revision } = await commit(context, [set(other, '1')])
    await commit(context, [expect(other, revision), expect(absent), set(map, '1')])
    await checkRejects(commit(context, [set(map, '2'), expect(other), expect(absent)]), 'CONFLICT')
    await commit(context, [expect(other, revision)])
    await maps.set(other, 'k', bytes('2'), {})
    await checkRejects(commit(context, [set(map, '2'), expect(other, revision)]), 'CONFLICT')
    checkEqual((await maps.get(map, 'k', {})).value, bytes('1'), 'value')
  },
  async 'a transaction resolves with the revision of its last change of a key'(context) {
    const scene = new QueueScene(context)
    const map = mapOf(context)
    const message = { type: 'send', queue: scene.queue, message: MESSAGE } as const
    const { revision } = await commit(context, [set(map, '1'), message])
    await commit(context, [set(map, '2', { ifRevision: revision })])
    checkEqual((await context.driver.maps.get(map, 'k', {})).value, bytes('2'), 'value')
  },
  async 'the revisions of keys that a transaction sets are consecutive, in their order'(context) {
    const { driver, name } = context
    const maps = [0, 1, 2].map((at) => `${name}-${at}@${name}`)
    const { revision } = await commit(
      context,
      maps.map((map) => set(map, 'value')),
    )
    const found = await Promise.all(maps.map((map) => driver.maps.get(map, 'k', {})))
    const revisions = found.map((each) => 'revision' in each && each.revision)
    checkEqual(revisions, [revision - 2n, revision - 1n, revision], 'revisions')
  },
  async 'a transaction without effects is refused with INVALID_ARGUMENT'(context) {
    await checkRejects(commit(context, []), 'INVALID_ARGUMENT')
  },
  async 'a transaction changes keys of all shards'(context) {
    context.needs('transactions.read')
    const places = await spread(context)
    await commit(context, setAll(places, '1'))
    for (const { map, key } of places)
      checkEqual((await context.driver.maps.get(map, key, {})).value, bytes('1'), `the value of ${key}`)
  },
  async 'a transaction over several shards changes all its keys, or is refused with INVALID_ARGUMENT and changes none'(
    context,
  ) {
    const { maps } = context.driver
    const places = await spread(context)
    const isRefused = await commit(context, setAll(places, '1')).then(
      () => false,
      (error: unknown) => {
        if (isTroupeError(error, 'INVALID_ARGUMENT')) return true
        throw error
      },
    )
    for (const { map, key } of places)
      checkEqual((await maps.get(map, key, {})).value, isRefused ? undefined : bytes('1'), `the value of ${key}`)
  },
  async 'a transaction over several shards of which one condition fails changes nothing'(context) {
    const { maps, transactions } = context.driver
    context.needs('transactions.read')
    const places = await spread(context)
    await transactions.commit(ANYWHERE, setAll(places, '1'), {})
    for (const { map, key } of places.slice(0, 3)) {
      const others = places.filter((place) => place.key !== key)
      const effects = [...setAll(others, '2'), { type: 'expect', map, key, ifRevision: 0n } as const]
      await checkRejects(transactions.commit(ANYWHERE, effects, {}), 'CONFLICT')
    }
    for (const { map, key } of places)
      checkEqual((await maps.get(map, key, {})).value, bytes('1'), `the value of ${key}`)
  },
  async '`read` returns values, revisions and absent keys in the order of its keys'({ driver, name }) {
    const { revision } = await driver.maps.set(name, 'b', bytes('1'), {})
    const found = await driver.transactions.read(
      ['c', 'b', 'a'].map((key) => ({ map: name, key })),
      {},
    )
    const seen = found.map((each) => each.value && [each.value, each.revision])
    checkEqual(seen, [undefined, [bytes('1'), revision], undefined], 'the keys')
  },
  async 'a write waits for the commit of a turn that holds its key, and a read does not'(context) {
    const { maps, transactions } = context.driver
    const map = mapOf(context)
    const turn = await transactions.reserve([{ map, key: 'k', isWritten: true }], TURN_LIMIT_MS, {})
    context.needs('transactions.reserve', turn !== undefined)
    const later = maps.set(map, 'k', bytes('later'), {})
    checkEqual((await maps.get(map, 'k', {})).value, undefined, 'the value during the turn')
    await commit(context, [{ ...set(map, 'first', { ifRevision: 0n }), turn }])
    await later
    checkEqual((await maps.get(map, 'k', {})).value, bytes('later'), 'the last value')
  },
  async 'a turn that nobody ends lapses, and a late commit still checks its conditions'(context) {
    const { maps, transactions } = context.driver
    const map = mapOf(context)
    const turn = await transactions.reserve([{ map, key: 'k', isWritten: true }], 100, {})
    context.needs('transactions.reserve', turn !== undefined)
    await Promise.all([maps.set(map, 'k', bytes('other'), {}), context.sleep(200)])
    await checkRejects(commit(context, [{ ...set(map, 'late', { ifRevision: 0n }), turn }]), 'CONFLICT')
  },
  async '`read` never sees a part of a transaction'(context) {
    const { transactions } = context.driver
    context.needs('transactions.read')
    const places = await spread(context)
    for (const value of ['1', '2', '3']) {
      const written = transactions.commit(ANYWHERE, setAll(places, value), {})
      const [found] = await Promise.all([transactions.read(places, {}), written])
      checkEqual(new Set(found.map((each) => String(each.value))).size, 1, 'the number of different values')
    }
  },
  async 'a commit fails with CONFLICT if a key was added to a range that it expects, or changed or deleted in it'(
    context,
  ) {
    const { maps } = context.driver
    const map = mapOf(context)
    const disturbances = [
      () => maps.set(map, 'b', bytes('1'), {}),
      () => maps.set(map, 'b', bytes('1'), {}),
      () => maps.delete(map, 'b', {}).then(() => maps.set(map, 'c', bytes('1'), {})),
      () => maps.delete(map, 'c', {}),
    ]
    for (const disturb of disturbances) {
      const range = await scanned(context)
      await disturb()
      await checkRejects(commit(context, [range]), 'CONFLICT')
      await checkRejects(commit(context, [range, set(map, 'late')]), 'CONFLICT')
    }
    checkEqual((await maps.get(map, 'k', {})).value, undefined, 'the value of the refused commits')
  },
  async 'a range that a commit expects leaves out other keys, and the changes of that commit'(context) {
    const { maps } = context.driver
    const map = mapOf(context)
    await maps.set(map, 'c', bytes('1'), {})
    const range = await scanned(context)
    for (const key of ['a', 'l']) await maps.set(map, key, bytes('1'), {})
    await commit(context, [range])
    await commit(context, [range, set(map, '1')])
    const keys = (await scanned(context)).entries.map(({ key }) => key)
    checkEqual(keys, ['c', 'k'], 'the keys of the range')
  },
  async '`shards` names one key in each shard'({ driver, name }) {
    const shards = await driver.transactions.shards(name, {})
    const found = shards.keys.map((key) => shards.shardOf(key))
    checkEqual(found, [...shards.keys.keys()], 'the shards of the keys')
    for (const prefix of shards.after === undefined ? [] : ['', 'a b\0', 'größer']) {
      const expected = shards.keys.map((rest) => shards.shardOf(prefix + rest))
      checkEqual(
        shards.keys.map((rest) => shards.after?.(prefix)(rest)),
        expected,
        'the shards after a prefix',
      )
    }
  },
  async 'a transaction is FENCED as soon as a lock in its shard is released'(context) {
    const hold = await lockBeside(context)
    await commit(context, [set(mapOf(context), '1')], { fence: hold })
    await hold.release({})
    await checkRejects(commit(context, [set(mapOf(context), '2')], { fence: hold }), 'FENCED')
    checkEqual((await context.driver.maps.get(mapOf(context), 'k', {})).value, bytes('1'), 'value')
  },
  async 'a transaction is FENCED as soon as a lock in another shard is released'(context) {
    for (const name of ['a', 'b', 'c'].map((end) => context.name + end)) {
      const terms = { permits: 1, of: 1, ttl: 60_000, lockDelay: 0, wait: false, value: bytes('ann') }
      const hold = await context.driver.locks.acquire(name, terms)
      await commit(context, [set(mapOf(context), '1')], { fence: hold })
      await hold.release({})
      await checkRejects(commit(context, [set(mapOf(context), '2')], { fence: hold }), 'FENCED')
    }
  },
  async 'a value of which only the changed parts are sent is stored as a whole, and watches see it as a whole'(
    context,
  ) {
    const map = mapOf(context)
    const { revision: first } = await commit(context, [set(map, 'one two or three')])
    const changes = context.driver.watches.watch(map, WHOLE, { from: first })[Symbol.asyncIterator]()
    const value = bytes('one and three, four')
    const hunks = [
      { at: 4, removed: 6, inserted: bytes('and') },
      { at: 16, removed: 0, inserted: bytes(', four') },
    ]
    const written = { type: 'set', map, key: 'k', value, ifRevision: first, hunks } as const
    const { revision } = await commit(context, [written])
    const found = await context.driver.maps.get(map, 'k', {})
    checkEqual([found.value, 'revision' in found && found.revision], [value, revision], 'value and revision')
    const [change] = await take(changes, 1)
    checkEqual(change?.type === 'set' && change.value, value, 'the change that a watch sees')
    await checkRejects(commit(context, [written]), 'CONFLICT')
    await changes.return?.()
  },
})
