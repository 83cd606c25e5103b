/** Conformance cases of transactions. */

import type { Hold, TransactionEffect, Written } from '../../contract/contract.ts'
import { bytes, type Case, type CaseContext, casesOf, checkEqual, checkRejects, relaxed, take, WHOLE } from './case.ts'
import { LEASE_MS, MESSAGE, only, QueueScene, texts } from './scene.ts'

/** A map with the case's name as placement, so that a transaction can change equal keys of several such maps. */
function mapOf({ name }: CaseContext): string {
  return `${name}-map@${name}`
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
    const [map, other, absent] = ['map', 'other', 'absent'].map((each) => `${context.name}-${each}@${context.name}`)
    if (map === undefined || other === undefined || absent === undefined) return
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
  async 'a transaction without effects, or with a key of another shard, is refused with INVALID_ARGUMENT'(context) {
    const { driver, name } = context
    const shards = await driver.transactions.shards(name, {})
    await checkRejects(commit(context, []), 'INVALID_ARGUMENT')
    const key = shards.keys.find((each) => shards.shardOf(each) !== shards.shardOf('k'))
    if (key === undefined) return
    const away = { type: 'set', map: mapOf(context), key, value: bytes('1') } as const
    await checkRejects(commit(context, [set(mapOf(context), '1'), away]), 'INVALID_ARGUMENT')
    checkEqual((await driver.maps.get(mapOf(context), 'k', {})).value, undefined, 'value')
  },
  async '`shards` names one key in each shard'({ driver, name }) {
    const shards = await driver.transactions.shards(name, {})
    const found = shards.keys.map((key) => shards.shardOf(key))
    checkEqual(found, [...shards.keys.keys()], 'the shards of the keys')
  },
  async 'a transaction is FENCED as soon as a lock in its shard is released'(context) {
    const hold = await lockBeside(context)
    await commit(context, [set(mapOf(context), '1')], { fence: hold })
    await hold.release({})
    await checkRejects(commit(context, [set(mapOf(context), '2')], { fence: hold }), 'FENCED')
    checkEqual((await context.driver.maps.get(mapOf(context), 'k', {})).value, bytes('1'), 'value')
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
