import { afterEach, beforeEach, expect, test } from 'vitest'
import { defineMap, type TenantTransaction, type Troupe } from '../../src/entry/index.ts'
import { Scene } from './scene.ts'

const accounts = defineMap<number>('accounts', { sharding: 'directory' })
const transfers = defineMap<number>('transfers', { sharding: 'directory' })
const LONG = { timeout: 60_000 }
let scene: Scene

beforeEach(async () => {
  scene = await Scene.begin()
})
afterEach(() => scene.close())

async function transfer({ get, set }: TenantTransaction): Promise<void> {
  set(accounts, 'acme/a', ((await get(accounts, 'acme/a')) ?? 0) - 1)
  set(accounts, 'acme/z', ((await get(accounts, 'acme/z')) ?? 0) + 1)
  set(transfers, 'acme/count', ((await get(transfers, 'acme/count')) ?? 0) + 1)
}

function balances(troupe: Troupe): Promise<readonly (number | undefined)[]> {
  const read = ({ get }: TenantTransaction) =>
    Promise.all([get(accounts, 'acme/a'), get(accounts, 'acme/z'), get(transfers, 'acme/count')])
  return troupe.tenantTransaction('acme', read, LONG)
}

test('transactions over three keys of a tenant commit once each, while the tenant moves and nodes crash', async () => {
  const [one, other] = [scene.application().troupe, scene.application().troupe]
  let [done, isMoving] = [0, true]
  const working = [one, other].map(async (troupe) => {
    for (; isMoving; done++) await troupe.tenantTransaction('acme', transfer, LONG)
  })
  for (const node of scene.cluster.nodes) {
    await scene.settled(one.cluster.placeTenant('acme', { on: node }))
    const [from = 0, to] = await scene.settled(balances(other))
    expect(to).toBe(-from)
    await scene.settled(one.cluster.placeTenant('acme'))
    const merged = one.cluster.merge(accounts, 'acme/')
    scene.cluster.crash(node)
    scene.cluster.restart(node)
    await scene.settled(merged)
    await scene.pass(500)
  }
  isMoving = false
  await scene.settled(Promise.all(working))
  expect(done).toBeGreaterThan(50)
  expect(await scene.settled(balances(one))).toEqual([-done, done, done])
})

test('the transaction of a tenant also changes other tenants and other maps', async () => {
  const { troupe } = scene.application()
  const plain = defineMap<number>('plain')
  await scene.settled(
    troupe.tenantTransaction('acme', ({ set }) => {
      for (const key of ['acme/a', 'acme-2/a']) set(accounts, key, 1)
      set(plain, 'a', 1)
    }),
  )
  expect([await scene.count(accounts), await scene.count(plain)]).toEqual([2, 1])
})

test('the keys that a transaction only reads count towards its limit, and the error says so', async () => {
  const { troupe } = scene.application()
  const run = (reads: number): Promise<void> =>
    troupe.tenantTransaction('acme', async ({ get, set }) => {
      await Promise.all(Array.from({ length: reads }, (_, at) => get(accounts, `acme/${at}`)))
      set(accounts, 'acme/sum', reads)
    })
  await scene.settled(run(1022))
  await expect(scene.settled(run(1023))).rejects.toThrow('at most 1023 keys, messages and records together')
})
