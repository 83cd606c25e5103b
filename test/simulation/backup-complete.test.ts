import { afterEach, expect, test } from 'vitest'
import { storageOf } from '../../src/api/runtime/open-troupe.ts'
import type { NodeId } from '../../src/base/identity.ts'
import { defineMap, defineTopic } from '../../src/entry/index.ts'
import { checkBackup } from '../../src/native/client/backup/check.ts'
import { Audit } from '../../src/tool/server/service/audit.ts'
import { backUp, reading, restored, SHARDS } from './backup-scene.ts'
import { Scene } from './scene.ts'

const carts = defineMap<number>('carts', { consistency: 'eventual', merge: 'last-writer-wins' })
const quotas = defineMap<number>('quotas', { consensus: 'paxos' })
const N3 = 'n3' as NodeId
let old: Scene
let copy: Scene

afterEach(() => {
  old.close()
  copy?.close()
})

/** Lets n3 acknowledge an eventually consistent write that no other node gets, and stops n3. */
async function writeAndStop(): Promise<void> {
  old = await Scene.begin({ shards: SHARDS })
  const { troupe } = old.application([N3])
  await old.settled(troupe.map(quotas).set('acme', 1))
  old.split([N3])
  await old.settled(troupe.map(carts).set('ann', 1))
  old.cluster.crash(N3)
  old.split([N3], false)
  await old.settled(old.application().troupe.map(quotas).set('acme', 2))
}

test('a backup fails and names a member that is down, and has its eventually consistent writes as soon as it is back', async () => {
  await writeAndStop()
  await expect(backUp(old)).rejects.toMatchObject({
    code: 'TIMEOUT',
    message: expect.stringMatching(/needs n3.*--without n3/),
  })
  old.cluster.restart(N3)
  copy = await restored(await backUp(old))
  await copy.pass(500)
  expect((await copy.settled(copy.application().troupe.map(carts).get('ann')))?.value).toBe(1)
})

test('a backup without a member that is down has all registers, and records the name of that member', async () => {
  await writeAndStop()
  const backup = await backUp(old, undefined, [N3])
  expect(await checkBackup(reading(backup))).toMatchObject({ without: [N3] })
  copy = await restored(backup)
  expect((await copy.settled(copy.application().troupe.map(quotas).get('acme')))?.value).toBe(2)
})

test('a restored register never gets a revision that it had in the old cluster', async () => {
  old = await Scene.begin({ shards: SHARDS })
  const before = old.application().troupe.map(quotas)
  await old.settled(before.set('acme', 1))
  const backup = await backUp(old)
  const { revision } = await old.settled(before.set('acme', 2))
  copy = await restored(backup, {}, old.now)
  const found = await copy.settled(copy.application().troupe.map(quotas).get('acme'))
  expect(found?.revision).toBeGreaterThan(revision)
})

test('after a restoration, tables, lags and the audit count records, and not the offsets that were left out', async () => {
  old = await Scene.begin({ shards: SHARDS })
  const prices = defineTopic<number>('prices', { compact: true, partitions: 1 })
  const first = old.application().troupe
  const action = (time: number): never => ({ time }) as never
  for (const key of ['tea', 'milk']) await old.settled(first.topic(prices).publish(1, { key }))
  for (const at of [1, 2]) await old.settled(new Audit(storageOf(first), first).add(action(at)))
  await old.settled(first.topic(prices).reset('shop', 'earliest'))
  copy = await restored(await backUp(old))
  const { troupe } = copy.application()
  const topic = troupe.topic(prices)
  expect((await copy.settled(topic.table({ timeout: 5000 }))).size).toBe(2)
  await copy.settled(topic.publish(2, { key: 'tea' }))
  const lags = async (): Promise<readonly number[]> => {
    const found: number[] = []
    for await (const { lag } of topic.subscribe({ from: 'earliest', batch: 1 }))
      if (found.push(lag.records) === 3) break
    return found
  }
  expect(await copy.settled(lags())).toEqual([2, 1, 0])
  expect(await copy.settled(topic.groups())).toMatchObject([{ group: 'shop', partitions: [{ lagRecords: 3 }] }])
  const audit = new Audit(storageOf(troupe), troupe)
  await copy.settled(audit.add(action(3)))
  const pages = [0, 2].map((offset) => audit.page({ filter: '', offset, limit: 2 }, () => true, {}))
  expect((await copy.settled(Promise.all(pages))).map(({ items }) => items)).toEqual([
    [{ time: 3 }, { time: 2 }],
    [{ time: 1 }],
  ])
})
