import { expect, test } from 'vitest'
import { fixedDelay } from '../../../../src/api/message/retry.ts'
import { defineEntity, defineQueue } from '../../../../src/entry/index.ts'
import { openWorld } from './world.ts'

/** An account whose payments fail at first. */
function accountWith(keys: string[]) {
  return defineEntity('account', {
    state: () => ({ payments: 0 }),
    timerRetry: fixedDelay(1000),
    handlers: {
      pay: (self, failures: number) => {
        keys.push(self.idempotencyKey('charge'))
        if (keys.length <= failures) throw new Error('the provider does not answer')
        self.state.payments++
      },
      payLater: (self, failures: number) => self.setTimer('pay', { delay: 1, input: [failures] }),
      payTwice: (self) => [self.idempotencyKey('charge'), self.idempotencyKey('fee')],
    },
  })
}

test('each attempt to run the handler of a timer has the same idempotency key', async () => {
  const world = openWorld()
  const keys: string[] = []
  const account = accountWith(keys)
  const troupe = world.open(account)
  await world.until(troupe.entity(account, 'ann').payLater(3))
  await world.pass(60_000)
  expect(keys).toHaveLength(4)
  expect(new Set(keys).size).toBe(1)
})

test('each call of an entity, and each external effect within it, has its own idempotency key, whichever program runs the entity', async () => {
  const world = openWorld()
  const keys: string[] = []
  const account = accountWith(keys)
  for (const troupe of [world.open(account), world.open()]) {
    for (let call = 0; call < 2; call++) {
      await world.until(troupe.entity(account, 'ann').pay(0))
      keys.push(...(await world.until(troupe.entity(account, 'ann').payTwice())))
    }
  }
  expect(new Set(keys).size).toBe(12)
  for (const key of keys) expect(key).toMatch(/^account\/[\w.]+\/(charge|fee)$/)
})

test('the idempotency key of a message is the same at each attempt, and another one for each message', async () => {
  const world = openWorld()
  const keys: string[] = []
  const jobs = defineQueue<string>('jobs', { retry: fixedDelay(1000) })
  const troupe = world.open()
  troupe.queue(jobs).work((_, { attempt, idempotencyKey }) => {
    keys.push(idempotencyKey('charge'))
    if (attempt < 3) throw new Error('the provider does not answer')
  })
  for (const value of ['one', 'two']) await world.until(troupe.queue(jobs).send(value))
  await world.pass(60_000)
  expect(keys).toHaveLength(6)
  expect(new Set(keys).size).toBe(2)
})

test('the name that `idempotencyKey` takes must have 1 to 64 characters that an HTTP header can carry', async () => {
  const world = openWorld()
  const account = defineEntity('account', {
    state: () => ({}),
    handlers: { pay: (self, effect: string) => self.idempotencyKey(effect) },
  })
  const one = world.open(account).entity(account, 'ann')
  for (const effect of ['', 'a b', 'x'.repeat(65)])
    await expect(world.until(one.pay(effect))).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
})

test('an entity that gets calls with idempotency keys does not keep old keys in memory, even if callers have given up', async () => {
  const world = openWorld()
  const account = defineEntity('account', {
    state: () => ({ payments: 0 }),
    handlers: {
      pay: async (self, delay: number) => {
        await world.sleep(delay)
        self.idempotencyKey('charge')
        self.state.payments++
      },
    },
  })
  const troupe = world.open(account)
  const late = troupe.entity(account, 'ann').with({ timeout: 10 }).pay(20)
  await expect(world.until(late)).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
  for (let call = 0; call < 50; call++) await world.until(troupe.entity(account, 'ann').pay(0))
  expect((await world.driver.maps.get(account.map, 'ann', {}))?.value?.length).toBeLessThan(200)
})
