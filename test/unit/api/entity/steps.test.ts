import { expect, test } from 'vitest'
import { defineEntity } from '../../../../src/api/entity/definition/define.ts'
import type { EntitySelf } from '../../../../src/api/entity/definition/entity.ts'
import { fixedDelay } from '../../../../src/api/message/retry.ts'
import { openWorld, replacing } from './world.ts'

const LONG_TIMEOUT = { timeout: 600_000 }
const HOUR = 3_600_000

type Work = (self: EntitySelf<{ runs: number }>, run: number) => Promise<unknown>

/** A teller, whose handler `work` is the given function, and accounts in another program. */
function bank(workOf: (account: Account, sleep: (duration: number) => Promise<void>) => Work, pause = 1000) {
  const losses: AbortController[] = []
  const world = openWorld(({ locks }) => {
    const acquire: typeof locks.acquire = async (name, options) => {
      const loss = new AbortController()
      if (name.includes('teller')) losses.push(loss)
      return replacing(await locks.acquire(name, options), { lost: loss.signal })
    }
    return { locks: replacing(locks, { acquire }) }
  })
  const account = accountOf()
  const work = workOf(account, world.sleep)
  let runs = 0
  const teller = defineEntity('teller', {
    state: () => ({ runs: 0 }),
    timerRetry: fixedDelay(pause),
    handlers: {
      work: (self) => work(self, ++runs),
      later: (self) => self.setTimer('work', { delay: 1 }),
    },
  })
  const accounts = world.open(account)
  let runner = world.open(teller)
  return {
    ...world,
    account,
    accounts,
    teller: world.open().entity(teller, 't').with(LONG_TIMEOUT),
    runs: () => runs,
    booked: (id: string) => world.until(accounts.entity(account, id).booked()),
    /** Takes the locks from the program of the teller, which goes on and gets them again. */
    loseLocks(): void {
      for (const loss of losses.splice(0)) loss.abort(new Error('the lease has ended'))
    },
    /** Ends the program of the teller while its handler runs, and starts another one. */
    async replace(after = 500): Promise<void> {
      await world.pass(after)
      await world.until(runner.close())
      runner = world.open(teller)
    },
  }
}

type Account = ReturnType<typeof accountOf>

function accountOf() {
  const handlers = { deposit: (self: EntitySelf<number[]>, sum: number, _note?: unknown) => self.state.push(sum) }
  const plain = defineEntity('account', { state: (): number[] => [], handlers })
  const account = defineEntity('account', {
    state: (): number[] => [],
    handlers: {
      ...handlers,
      forward: (self, to: string, sum: number): Promise<number> =>
        self.entity(account as typeof plain, to).deposit(sum),
      depositIfOpen: (self, sum: number): number => {
        if (refusals.shift()) throw new Error('closed')
        return self.state.push(sum)
      },
      key: (self): string => self.idempotencyKey('charge'),
      close: (self): void => self.destroy(),
    },
    queries: { booked: (self) => self.state },
  })
  return account
}

const refusals: boolean[] = []

test('the calls of a run that is repeated in another program take effect once, and give their first replies', async () => {
  const world = bank((account, sleep) => async (self, run) => {
    const [ann, bob] = [self.entity(account, 'ann'), self.entity(account, 'bob')]
    const first = await ann.deposit(1, `a note of run ${run}`)
    const calls = [() => ann.deposit(1), () => bob.deposit(2), () => ann.forward('eve', 3)]
    const others = await Promise.all(calls.map((call, at) => sleep(run === 1 ? at : 9 - at).then(call)))
    await sleep(1000)
    return [first, ...others, await ann.deposit(4)]
  })
  const done = world.teller.work()
  await world.replace()
  expect(await world.until(done)).toEqual([1, 2, 1, 1, 3])
  expect(world.runs()).toBe(2)
  expect([await world.booked('ann'), await world.booked('bob'), await world.booked('eve')]).toEqual([
    [1, 1, 4],
    [2],
    [3],
  ])
})

test('a call stays when its caller throws afterwards, and a new call of the caller makes a new one', async () => {
  const world = bank((account) => async (self) => {
    await self.entity(account, 'ann').deposit(1)
    throw new Error('no receipt')
  })
  for (let call = 0; call < 2; call++) await expect(world.until(world.teller.work())).rejects.toThrow('no receipt')
  expect(await world.booked('ann')).toEqual([1, 1])
})

test('the calls of a timer take effect once in all its attempts, even hours apart and on a deleted entity', async () => {
  const world = bank(
    (account) => async (self, run) => {
      await self.entity(account, 'ann').deposit(run)
      if (run < 3) throw new Error('no receipt')
    },
    2 * HOUR,
  )
  const ann = world.accounts.entity(world.account, 'ann')
  await world.until(world.teller.later())
  await world.pass(HOUR)
  expect(await world.booked('ann')).toEqual([1])
  await world.until(ann.close())
  await world.pass(4 * HOUR)
  expect([world.runs(), await world.booked('ann')]).toEqual([3, []])
  await world.until(world.teller.later())
  await world.pass(1000)
  expect(await world.booked('ann')).toEqual([4])
})

test('a call that a handler tries until it succeeds takes effect once, although the next run needs fewer tries', async () => {
  const world = bank((account, sleep) => async (self) => {
    const deposit = (): Promise<number> => self.entity(account, 'shut').depositIfOpen(1).catch(deposit)
    await deposit()
    await sleep(1000)
  })
  refusals.push(true, true)
  const done = world.teller.work()
  await world.replace()
  await world.until(done)
  expect([world.runs(), await world.booked('shut')]).toEqual([2, [1]])
})

test('a called entity gets the same idempotency key when the run of its caller is repeated', async () => {
  const keys: string[] = []
  const world = bank((account, sleep) => async (self) => {
    keys.push(await self.entity(account, 'ann').key(), await self.entity(account, 'ann').key())
    await sleep(1000)
  })
  const done = world.teller.work()
  await world.replace()
  await world.until(done)
  expect(keys.slice(2)).toEqual(keys.slice(0, 2))
  expect(new Set(keys).size).toBe(2)
})

test('a run makes no further calls once its program has lost the entity', async () => {
  const world = bank((account, sleep) => async (self, run) => {
    const ann = self.entity(account, 'ann')
    await sleep(1000)
    if (run === 1) await ann.deposit(1)
  })
  const done = world.teller.work()
  await world.pass(500)
  world.loseLocks()
  await world.until(done)
  expect([world.runs(), await world.booked('ann')]).toEqual([2, []])
})

test('an entity forgets the calls of runs that have committed', async () => {
  const world = bank((account) => (self) => self.entity(account, 'ann').deposit(1))
  for (let call = 0; call < 30; call++) await world.until(world.teller.work())
  expect((await world.driver.maps.get(world.account.map, 'ann', {})).value?.length).toBeLessThan(200)
})

test('a repeated run learns that the outcome is unknown if the entity had to forget its calls', {
  tags: 'long',
}, async () => {
  const world = bank((account, sleep) => async (self) => {
    await Promise.all(Array.from({ length: 600 }, () => self.entity(account, 'ann').deposit(1)))
    await sleep(1000)
  })
  const done = world.teller.work()
  while ((await world.booked('ann')).length < 600) await world.pass(1)
  await world.replace(0)
  await expect(world.until(done)).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN', details: { id: 'ann' } })
  await world.pass(1000)
  expect(await world.booked('ann')).toHaveLength(600)
})

test.for([1, 2])('a handler that has returned closes no cycle, with %i programs', async (programs) => {
  const { open, until, sleep } = openWorld()
  const ends: Promise<string>[] = []
  const confirm = { confirm: (): string => 'confirmed' }
  const confirming = defineEntity('order', { state: () => 0, handlers: confirm })
  const shop = defineEntity('shop', {
    state: () => 0,
    handlers: {
      prepare: (self): Promise<string> => sleep(500).then(() => self.entity(order as typeof confirming, 'o').confirm()),
    },
  })
  const order = defineEntity('order', {
    state: () => 0,
    handlers: {
      ...confirm,
      place: async (self, delay: number): Promise<void> => {
        await sleep(delay)
        ends.push(self.entity(shop, 's').prepare())
      },
      note: () => sleep(2000),
    },
  })
  const troupe = programs === 1 ? open(order, shop) : open(order)
  if (programs === 2) open(shop)
  // The second call reaches the shop while the shop waits for the order.
  await until(troupe.entity(order, 'o').place(0))
  await until(troupe.entity(order, 'o').place(600))
  await until(troupe.entity(order, 'o').note())
  expect(await until(Promise.all(ends))).toEqual(['confirmed', 'confirmed'])
})

test('ordinary calls do not make an entity forget the call of a timer that is tried again', async () => {
  const world = bank(
    (account) => async (self, run) => {
      await self.entity(account, 'ann').deposit(7)
      if (run === 1) throw new Error('no receipt')
    },
    5000,
  )
  await world.until(world.teller.later())
  await world.pass(100)
  const ann = world.open().entity(world.account, 'ann').with(LONG_TIMEOUT)
  await world.until(Promise.all(Array.from({ length: 520 }, () => ann.deposit(1))))
  await world.pass(30_000)
  expect([world.runs(), (await world.booked('ann')).length]).toEqual([2, 521])
})

test('a redriven timer does not make its calls again, and has no effect once its hook has cleared it', async () => {
  const { open, until, pass } = openWorld()
  const account = accountOf()
  let isBroken = true
  const teller = defineEntity('teller', {
    state: () => ({ isPaid: false }),
    timerAttempts: 1,
    handlers: {
      later: (self) => self.setTimer('pay', { delay: 1 }),
      pay: async (self) => {
        await self.entity(account, self.id).deposit(1)
        if (isBroken) throw new Error('no receipt')
        self.state.isPaid = true
      },
    },
    onTimerFailed: async (self, { timer }) => {
      if (self.id !== 'undone') return
      await self.entity(account, self.id).deposit(-1)
      self.clearTimer(timer)
    },
    queries: { isPaid: (self) => self.state.isPaid },
  })
  const troupe = open(teller, account)
  const ids = ['kept', 'undone']
  for (const id of ids) await until(troupe.entity(teller, id).later())
  await pass(1000)
  isBroken = false
  await until(troupe.queue(teller.timers).redrive())
  await pass(1000)
  const read = (id: string) => Promise.all([troupe.entity(teller, id).isPaid(), troupe.entity(account, id).booked()])
  expect(await until(Promise.all(ids.map(read)))).toEqual([
    [true, [1]],
    [false, [1, -1]],
  ])
})
