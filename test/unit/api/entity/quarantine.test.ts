import { expect, test } from 'vitest'
import { defineEntity } from '../../../../src/api/entity/definition/define.ts'
import { openWorld } from './world.ts'

const cartOf = (version: number) =>
  defineEntity('cart', {
    version,
    state: () => ({ items: 0 }),
    upgrade: (): never => {
      throw new Error('no price')
    },
    handlers: { add: (self) => ++self.state.items },
    queries: { items: (self) => self.state.items },
  })

/** A program in which the entity `bad` cannot be loaded, because its upgrade fails. */
async function withDamage() {
  const world = openWorld()
  const [old, cart] = [cartOf(1), cartOf(2)]
  const first = world.open(old)
  await world.until(first.entity(old, 'bad').add())
  await world.until(first.close())
  const troupe = world.open(cart)
  await expect(world.until(troupe.entity(cart, 'bad').add())).rejects.toMatchObject({ code: 'DATA_DAMAGED' })
  return { ...world, cart, troupe }
}

test('an entity that cannot be loaded does not hold up the handover of the other entities in its shard', async () => {
  const { open, until, pass, time, cart, troupe } = await withDamage()
  const next = open(cart)
  await pass(100)
  const began = time.now()
  const drained = troupe.drain()
  await until(Promise.all(Array.from({ length: 100 }, (_, at) => next.entity(cart, `good-${at}`).add())))
  await until(drained)
  expect(time.now() - began).toBeLessThan(1000)
})

test('an entity stays in quarantine after a repair has failed', async () => {
  const { until, cart, troupe } = await withDamage()
  const repaired = troupe.entities(cart).repair('bad', 'x'.repeat(2 ** 21))
  await expect(until(repaired)).rejects.toMatchObject({ code: 'TOO_LARGE' })
  await expect(until(troupe.entity(cart, 'bad').items())).rejects.toMatchObject({ code: 'DATA_DAMAGED' })
})

test('a repair stores the present version, even if the new state equals the old one', async () => {
  const { until, cart, troupe } = await withDamage()
  await until(troupe.entities(cart).repair('bad', { items: 1 }))
  expect(await until(troupe.entities(cart).inspect('bad'))).toMatchObject({ version: 2, state: { items: 1 } })
})
