import { expect, test } from 'vitest'
import { defineEntity } from '../../../src/api/entity/definition/define.ts'
import { defineQueue } from '../../../src/api/message/queue.ts'
import { defineTopic } from '../../../src/api/message/topic.ts'
import { createTroupe } from '../../../src/api/runtime/open-troupe.ts'
import type { TroupeParts } from '../../../src/api/runtime/parts.ts'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import { defineWorkflow } from '../../../src/api/workflow/definition/define.ts'
import { SeededRandom } from '../../../src/base/random.ts'
import type { Peer } from '../../../src/contract/contract.ts'
import { slowDown } from '../../../src/platform/handler/slow-down.ts'
import { Log } from '../../../src/telemetry/log/log.ts'
import type { MemoryDriver } from '../../../src/testing/memory/memory.ts'
import { Computer } from '../../../src/testing/simulation/world/computer.ts'
import { openWorld, replacing } from './entity/world.ts'
import { all, never } from './workflow/stage.ts'

const MINUTE = 60_000

interface Life {
  /** Ends the program as a signal does. Its leases run out. */
  readonly crash: () => Promise<never>
  readonly sleep: (duration: number) => Promise<void>
}

/** A program that a supervisor starts again 100 ms after each crash. */
function supervise(
  partsOf: (life: Life) => Partial<TroupeParts>,
  begin: (troupe: Troupe, life: Life) => unknown = () => {},
) {
  const world = openWorld()
  const seen = { crashes: 0, codes: [] as unknown[], troupe: undefined as Troupe | undefined }
  const start = (): void => {
    const computer = new Computer(world.time, 'program')
    const death = new AbortController()
    const life: Life = {
      sleep: (duration) => new Promise((resolve) => void computer.at(computer.now() + duration, resolve)),
      crash: () => {
        if (death.signal.aborted) return never()
        seen.crashes++
        computer.powerOff()
        death.abort()
        void world.sleep(100).then(start)
        return never()
      },
    }
    const log = new Log(computer, ({ code }) => seen.codes.push(code))
    const ports = { clock: computer, scheduler: computer, random: new SeededRandom(100 + seen.crashes), log }
    seen.troupe = createTroupe({ driver: mortal(world.driver, death.signal), ...ports, ...partsOf(life) })
    begin(seen.troupe, life)
  }
  start()
  return { ...world, seen, client: world.open() }
}

function mortal(driver: MemoryDriver, death: AbortSignal): MemoryDriver {
  const { locks, peers, queues, topics } = driver
  const atDeath = (end: () => unknown): void => death.addEventListener('abort', () => void end())
  const untilDeath = <Item>(items: AsyncIterable<Item>): AsyncIterable<Item> => {
    const iterator = items[Symbol.asyncIterator]()
    const silent = () => (death.aborted ? never() : undefined)
    const next = () => silent() ?? iterator.next().then((item) => silent() ?? item, never)
    return { [Symbol.asyncIterator]: () => replacing(iterator, { next }) }
  }
  return {
    ...driver,
    peers: {
      join: (...given) => {
        const membership = peers.join(...given)
        atDeath(() => membership.leave())
        return membership
      },
    },
    locks: replacing(locks, {
      acquire: async (...given: Parameters<typeof locks.acquire>) => {
        const hold = await locks.acquire(...given)
        atDeath(() => hold.release({}))
        return hold
      },
    }),
    queues: replacing(queues, {
      consume: (queue, options) =>
        untilDeath(
          queues.consume(queue, { ...options, draining: AbortSignal.any([death, options.draining ?? death]) }),
        ),
    }),
    topics: replacing(topics, {
      subscribe: (topic, options) => untilDeath(topics.subscribe(topic, { ...options, signal: death })),
    }),
  }
}

const none = () => ({})

test.for([
  ['single messages', 'work'],
  ['batches', 'workBatches'],
] as const)('a crash costs only the guilty message its attempt, with %s of two queues', async ([, method]) => {
  const queues = ['a', 'b'].map((name) => defineQueue<string>(name, { maxAttempts: 1, order: 'none' }))
  const done: string[] = []
  const { client, pass, seen } = supervise(none, (troupe, { crash, sleep }) => {
    const handle = async ({ value, attempt }: { value: string; attempt: number }) => {
      await sleep(value === 'poison' ? 1000 : 5000)
      if (value === 'poison') await crash()
      done.push(`${value} ${attempt}`)
    }
    for (const queue of queues.map((each) => troupe.queue(each)))
      if (method === 'work') queue.work(handle, { concurrency: 8 })
      else queue.workBatches((messages) => Promise.all(messages.map(handle)), { size: 4, concurrency: 2 })
  })
  const sent = ['well', 'well', 'poison', 'well', 'well']
  await Promise.all(queues.map((queue) => client.queue(queue).sendAll(sent)))
  await pass(10 * MINUTE)
  expect(done).toEqual(Array(8).fill('well 1'))
  for (const queue of queues)
    expect(await all(client.queue(queue).deadLetters())).toMatchObject([{ value: 'poison', attempts: 1 }])
  expect(seen.crashes).toBe(6)
})

test('a suspect that hangs holds no new message back, and other suspects for less than a minute', async () => {
  const jobs = defineQueue<string>('jobs', { order: 'none', lease: 1000 })
  const doneAt: Record<string, number> = {}
  const { client, pass, seen, time } = supervise(none, (troupe, { crash, sleep }) =>
    troupe.queue(jobs).work(
      async ({ value }) => {
        if (value === 'hangs') await never()
        await sleep(100)
        if (seen.crashes < 2) await crash()
        doneAt[value] = time.now() - began
      },
      { concurrency: 4 },
    ),
  )
  const began = time.now()
  await client.queue(jobs).sendAll(['hangs', 'suspect'])
  await pass(3000)
  await client.queue(jobs).send('new')
  await pass(MINUTE)
  expect(doneAt.new).toBeLessThan(3500)
  expect(doneAt.suspect).toBeGreaterThan(30_000)
})

test('`slowDown` of a suspect also holds the suspects of its key that wait in the worker', async () => {
  const jobs = defineQueue<string>('jobs', { order: 'none', lease: 1000 })
  const begun: string[] = []
  const { client, pass, seen } = supervise(none, (troupe, { crash, sleep }) =>
    troupe.queue(jobs).work(
      async ({ key }) => {
        await sleep(100)
        if (seen.crashes < 2) await crash()
        if (begun.push(key) === 1) throw slowDown('1m')
      },
      { concurrency: 4 },
    ),
  )
  await Promise.all(['ann', 'ann', 'ann', 'bob'].map((key) => client.queue(jobs).send('', { key })))
  await pass(MINUTE)
  expect(begun.toSorted()).toEqual(['ann', 'bob'])
  await pass(MINUTE)
  expect(begun).toHaveLength(5)
})

test('a suspect that waits for a free handler keeps no permit, and is not begun beside another one', async () => {
  const slow = defineQueue<string>('slow', { maxAttempts: 1, lease: 1000 })
  const quick = defineQueue<string>('quick', { maxAttempts: 1, lease: 2000 })
  // The second crash comes when the leases of the first one have ended.
  const poison = ({ crash, sleep }: Life): Promise<never> => sleep(seen.crashes === 1 ? 1500 : 100).then(crash)
  const { client, pass, seen } = supervise(none, (troupe, life) => {
    troupe.queue(slow).work(({ value }) => (value === 'long' ? life.sleep(33_000) : poison(life)), { prefetch: 1 })
    troupe.queue(quick).work(() => life.sleep(5000))
  })
  await Promise.all([client.queue(slow).send('poison'), client.queue(quick).send('well')])
  while (seen.crashes < 2) await pass(10)
  await client.queue(slow).send('long')
  await pass(5 * MINUTE)
  expect(await all(client.queue(slow).deadLetters())).toMatchObject([{ value: 'poison' }])
  expect(await all(client.queue(quick).deadLetters())).toEqual([])
  expect(seen.crashes).toBe(4)
})

test('a worker whose handlers all hang gives a suspect back', async () => {
  const jobs = defineQueue<string>('jobs', { lease: 1000 })
  const { client, open, pass, seen } = supervise(none, (troupe, { crash }) =>
    troupe.queue(jobs).work(() => (seen.crashes < 2 ? crash() : never())),
  )
  await client.queue(jobs).send('suspect')
  while (seen.crashes < 2) await pass(10)
  await pass(200)
  const { id } = await client.queue(jobs).send('hangs')
  await pass(100)
  await client.queue(jobs).remove(id)
  await pass(2000)
  const done: string[] = []
  open()
    .queue(jobs)
    .work(({ value }) => done.push(value))
  await pass(2 * MINUTE)
  expect(done).toEqual(['suspect'])
})

test.for([1, 8, 40])(
  'with %i free handlers, new messages begin at once while suspects take turns',
  async (concurrency) => {
    const [jobs, others] = [
      defineQueue<number>('jobs', { lease: 1000 }),
      defineQueue<number>('others', { lease: 1000 }),
    ]
    let lives = 0
    const [waits, suspects] = [[] as number[], { now: 0, most: 0, done: 0 }]
    const { client, pass, seen, time } = supervise(none, (troupe, { crash, sleep }) => {
      const handle = async ({ value }: { value: number }) => {
        if (value > 0) return waits.push(time.now() - value)
        if (seen.crashes < 2) await sleep(2000).then(crash)
        suspects.most = Math.max(suspects.most, ++suspects.now)
        await sleep(5000)
        return [suspects.now--, suspects.done++]
      }
      // A suspect that runs takes one handler, as any message does.
      troupe.queue(jobs).work(handle, { concurrency: ++lives < 3 ? 20 : concurrency + 1 })
      troupe.queue(others).work(handle, { concurrency: 20 })
    })
    await Promise.all([jobs, others].map((queue) => client.queue(queue).sendAll(Array(20).fill(0))))
    while (seen.crashes < 2) await pass(100)
    for (let sent = 0; sent < 50; sent++) await pass(1000).then(() => client.queue(jobs).send(time.now()))
    await pass(5 * MINUTE)
    expect(waits).toHaveLength(50)
    expect(Math.max(...waits)).toBeLessThan(1500)
    expect(suspects).toEqual({ now: 0, most: 1, done: 40 })
  },
)

/** Makes a prime suspect of each message below 0, and then sends one message a second, which is its time. */
async function besidePrimes(primes: number, hasPeer: boolean) {
  const jobs = defineQueue<number>('jobs', { order: 'none', lease: 1000, maxAttempts: 1 })
  const found = { waits: [] as number[], beside: 0, running: 0, done: 0 }
  const { client, open, driver, pass, sleep, time } = supervise(none)
  await client.queue(jobs).sendAll(Array(primes).fill(-1))
  let lost = 0
  const draining = new AbortController()
  const options = { consumer: 'a', credit: 9, begins: true, isolates: true, draining: draining.signal }
  for await (const each of driver.queues.consume(jobs, options)) {
    each.begin?.(() => {})
    if (++lost === 3 * primes) draining.abort()
    if (lost % primes === 0) await pass(1000)
    if (draining.signal.aborted) break
  }
  const handle = async ({ value }: { value: number }) => {
    if (value > 0) {
      found.beside += found.running
      return found.waits.push(time.now() - value)
    }
    found.running++
    await sleep(8000)
    return [found.running--, found.done++]
  }
  open().queue(jobs).work(handle, { concurrency: 8 })
  await pass(1500)
  if (hasPeer)
    open()
      .queue(jobs)
      .work(({ value }) => found.waits.push(time.now() - value), { concurrency: 8 })
  for (let sent = 0; sent < 30; sent++) await pass(1000).then(() => client.queue(jobs).send(time.now()))
  await pass(2 * MINUTE)
  expect([found.done, found.waits.length, found.beside]).toEqual([primes, 30, 0])
  return Math.max(...found.waits)
}

test('while a prime suspect runs alone, other workers get the new messages', async () => {
  expect(await besidePrimes(1, true)).toBeLessThan(1000)
})

test('the only worker handles new messages between its prime suspects', async () => {
  expect(await besidePrimes(4, false)).toBeLessThan(8500)
})

test('new messages that crash their program beside suspects make no healthy message a dead letter', async () => {
  const jobs = defineQueue<boolean>('jobs', { order: 'none', lease: 1000, maxAttempts: 1 })
  const { client, pass } = supervise(none, (troupe, { crash, sleep }) =>
    troupe.queue(jobs).work(({ value }) => (value ? sleep(1500).then(crash) : sleep(4000)), { concurrency: 16 }),
  )
  for (let sent = 1; sent <= 40; sent++) await pass(700).then(() => client.queue(jobs).send(sent % 8 === 0))
  await pass(10 * MINUTE)
  expect((await all(client.queue(jobs).deadLetters())).map(({ value }) => value)).toEqual(Array(5).fill(true))
  expect(await client.queue(jobs).stats()).toMatchObject({ waiting: 0, delayed: 0 })
})

test('a stop that runs out of time costs a message no attempt, and makes it no suspect', async () => {
  const jobs = defineQueue<number>('jobs', { maxAttempts: 1 })
  const { open, until, pass } = openWorld()
  await open().queue(jobs).sendAll([1, 2])
  const attempts: number[] = []
  for (let stops = 0; stops < 3; stops++) {
    const troupe = open()
    troupe.queue(jobs).work(({ attempt }) => attempts.push(attempt) && never(), { concurrency: 2 })
    await pass(10)
    await until(troupe.drain({ timeout: 100 }))
  }
  expect(attempts).toEqual([1, 1, 1, 1, 1, 1])
})

test('runs finish beside a step that crashes its program, and only that run gets stuck', { tags: 'long' }, async () => {
  const define = (life?: Life) =>
    defineWorkflow('w', (run, isPoison: boolean) =>
      run.step('a', () => life?.sleep(isPoison ? 100 : 3000).then(isPoison ? life.crash : undefined)),
    )
  const { client, pass, until, seen } = supervise((life) => ({ workflows: [define(life)] }))
  const starts = Array.from({ length: 11 }, (_, at) => client.workflow(define()).start(at === 0, { id: `${at}` }))
  const runs = await until(Promise.all(starts))
  await pass(20 * MINUTE)
  const states = await Promise.all(runs.map(async (run) => (await run.status())?.state))
  expect(states).toEqual(['stuck', ...Array(10).fill('completed')])
  expect(seen.crashes).toBe(20)
})

test('a run waits 30 s for each suspect that hangs, and a minute at most', async () => {
  const began: number[] = []
  const define = (life?: Life) =>
    defineWorkflow('w', (run) =>
      run.step('a', async () => {
        await life?.sleep(100)
        if (seen.crashes < 2) return life?.crash()
        began.push(time.now())
        return never()
      }),
    )
  const { client, pass, until, seen, time } = supervise((life) => ({ workflows: [define(life)] }))
  await until(Promise.all(Array.from({ length: 5 }, () => client.workflow(define()).start(undefined))))
  await pass(3 * MINUTE)
  expect(began.map((at) => Math.round((at - Math.min(...began)) / 1000))).toEqual([0, 30, 60, 60, 60])
})

test('a long step outlives any number of orderly stops, begins at once after each, and keeps its checkpoint', async () => {
  const checkpoints: unknown[] = []
  const long = defineWorkflow('w', (run, id: number) =>
    run.step('a', ({ checkpoint, heartbeat }) => {
      if (checkpoints.push(checkpoint) <= 2 && id === 0) heartbeat('half')
      return never()
    }),
  )
  const { open, until, pass } = openWorld()
  for (let stops = 0; stops < 22; stops++) {
    const troupe = open(long)
    if (stops === 0) for (const id of [0, 1]) await until(troupe.workflow(long).start(id))
    await pass(10)
    await until(troupe.drain({ timeout: 100 }))
  }
  expect(checkpoints).toHaveLength(44)
  expect(new Set(checkpoints.slice(-2))).toEqual(new Set(['half', undefined]))
})

function tillOf(life?: Life) {
  return defineEntity('till', {
    state: () => ({ n: 0 }),
    timerAttempts: 1,
    handlers: {
      add: async (self, isPoison: boolean) => {
        await life?.sleep(isPoison ? 100 : 500)
        if (isPoison) await life?.crash()
        return ++self.state.n
      },
      later: (self, isPoison: boolean) => self.setTimer('add', { delay: 1000, input: [isPoison] }),
    },
    queries: { get: (self) => self.state.n },
  })
}

test('calls of entities succeed beside one that crashes its program, and that call fails', async () => {
  const { client, until, seen } = supervise((life) => ({ entities: [tillOf(life)] }))
  const till = tillOf()
  const calls = [0, 1, 2, 3].map((at) =>
    client
      .entity(till, `${at}`)
      .with({ timeout: MINUTE })
      .add(at === 0),
  )
  const [poison, ...others] = await until(Promise.allSettled(calls))
  expect(poison).toMatchObject({ reason: { code: 'OUTCOME_UNKNOWN', message: expect.stringContaining('alone') } })
  expect(others).toMatchObject([{ value: 1 }, { value: 1 }, { value: 1 }])
  expect(seen.crashes).toBe(3)
})

test('a call of an entity outlasts any number of lost connections to a program that lives', async () => {
  const { open, openWith, driver, until, pass, sleep } = openWorld()
  const till = tillOf({ sleep, crash: never })
  let reconnect = () => {}
  const join: MemoryDriver['peers']['join'] = (name, info, handler) => {
    const known = new Set<Peer>()
    const joined = (peer: Peer): void => {
      // The first connections lose the call, so that it begins as a suspect.
      if (known.add(peer).size <= 2) peer.send = () => true
      handler.joined(peer)
    }
    const noting = replacing(handler, { joined })
    let membership = driver.peers.join(name, info, noting)
    reconnect = () => {
      membership.leave()
      for (const peer of known) handler.left(peer)
      membership = driver.peers.join(name, info, noting)
    }
    return membership
  }
  open(till)
  const client = openWith({ driver: { ...driver, peers: { join } } })
  const calls = Promise.allSettled([client.entity(till, 'one').with({ timeout: MINUTE }).add(false)])
  for (let losses = 0; losses < 12; losses++) await pass(100).then(reconnect)
  expect(await until(calls)).toMatchObject([{ value: 1 }])
})

test('a call of an entity outlasts handovers in which each new owner speaks before the old one', async () => {
  const { open, openWith, driver, until, pass, sleep } = openWorld()
  const slow = new Set<Peer>()
  // A link takes a second in each direction, from the client's first call on.
  const join: MemoryDriver['peers']['join'] = (name, info, handler) => {
    const joined = (peer: Peer): void => {
      const send = peer.send.bind(peer)
      peer.send = (bytes) => {
        const copy = bytes.slice()
        slow.add(peer)
        void sleep(1000).then(() => send(copy))
        return true
      }
      handler.joined(peer)
    }
    const received = (peer: Peer, bytes: Uint8Array): void => {
      const copy = bytes.slice()
      void sleep(slow.has(peer) ? 1000 : 0).then(() => handler.received(peer, copy))
    }
    return driver.peers.join(name, info, replacing(handler, { joined, received }))
  }
  const till = tillOf({ sleep, crash: never })
  // A long job keeps each program alive while it drains.
  const openBusy = (name: string): Troupe => {
    const troupe = open(till)
    const queue = troupe.queue(defineQueue<number>(name))
    queue.work(() => sleep(MINUTE))
    void queue.send(1)
    return troupe
  }
  let owner = openBusy('first')
  await pass(10_000)
  const client = openWith({ driver: { ...driver, peers: { join } } })
  const calls = Promise.allSettled([client.entity(till, 'one').with({ timeout: MINUTE }).add(false)])
  // The first two programs hand over before the call arrives, and the third one while its answer is under way.
  for (const wait of [200, 300, 2700]) {
    await pass(wait)
    const former = owner
    owner = openBusy(`after-${wait}`)
    void former.drain()
  }
  expect(await until(calls)).toMatchObject([{ value: 1 }])
  expect(slow.size).toBe(4)
})

test('timers fire beside one that crashes its program, and only that one becomes a dead letter', async () => {
  const { client, until, pass, seen } = supervise((life) => ({ entities: [tillOf(life)] }))
  const till = tillOf()
  const tills = [0, 1, 2, 3].map((at) => client.entity(till, `${at}`))
  await until(Promise.all(tills.map((each, at) => each.later(at === 0))))
  await pass(10 * MINUTE)
  expect(await until(Promise.all(tills.map((each) => each.get())))).toEqual([0, 1, 1, 1])
  expect(await all(client.queue(till.timers).deadLetters())).toMatchObject([{ key: '0' }])
  expect(seen.crashes).toBe(4)
})

test('a batch that crashes its group comes ever more rarely, is named, and costs messages no attempt', async () => {
  const jobs = defineQueue<number>('jobs', { maxAttempts: 1, lease: 1000 })
  const events = defineTopic<number>('events', { partitions: 1 })
  const done: number[] = []
  const { client, pass, seen } = supervise(none, async (troupe, { crash, sleep }) => {
    troupe.queue(jobs).work(({ value }) => sleep(3000).then(() => done.push(value)), { concurrency: 3 })
    for await (const _ of troupe.topic(events).subscribe({ group: 'books', from: 'earliest' }))
      await sleep(100).then(crash)
  })
  await Promise.all([client.queue(jobs).sendAll([1, 2, 3]), client.topic(events).publish(1)])
  await pass(10 * MINUTE)
  expect(done.toSorted((a, b) => a - b)).toEqual([1, 2, 3])
  expect(seen.crashes).toBeLessThan(12)
  expect(seen.codes).toContain('BATCH_CRASHES')
})

test('a member that leaves its loop or closes before its commit leaves no mark', async () => {
  const events = defineTopic<number>('events', { partitions: 1 })
  const { open, until, time, driver } = openWorld()
  await open().topic(events).publish(1)
  const began = time.now()
  for (let round = 0; round < 6; round++) {
    const troupe = open()
    for (let loops = 0; loops < 3; loops++) {
      const batches = troupe.topic(events).subscribe({ group: 'books', from: 'earliest' })[Symbol.asyncIterator]()
      await until(batches.next())
      await batches.return?.()
    }
    await until(troupe.drain())
  }
  expect(time.now() - began).toBeLessThan(1000)
  expect(await driver.maps.get('troupe/group/begun', '0/books/events', {})).toMatchObject({ value: undefined })
})

test('a drain while a member marks its first batch lets the member commit that batch', async () => {
  const events = defineTopic<number>('events', { partitions: 1 })
  const { open, until, pass, sleep } = openWorld(({ maps }) => ({
    maps: replacing(maps, { get: (...given: Parameters<typeof maps.get>) => sleep(10).then(() => maps.get(...given)) }),
  }))
  const troupe = open()
  await troupe.topic(events).publish(1)
  const seen: string[] = []
  const loop = (async () => {
    for await (const batch of troupe.topic(events).subscribe({ group: 'books', from: 'earliest' })) {
      await sleep(100)
      seen.push('handled')
      await batch.commit()
    }
  })()
  await pass(5)
  await until(Promise.all([loop, troupe.drain().then(() => seen.push('drained'))]))
  expect(seen).toEqual(['handled', 'drained'])
})

test('other partitions go on beside a batch that crashes its group, and its own partition loses nothing', async () => {
  const events = defineTopic<number>('events', { partitions: 2 })
  const done: bigint[][] = [[], []]
  const { client, pass, seen } = supervise(none, async (troupe, { crash, sleep }) => {
    const options = { group: 'books', from: 'earliest', autoCommit: true, batch: 1 } as const
    for await (const { partition, records } of troupe.topic(events).subscribe(options)) {
      await sleep(100)
      if (partition === 0 && seen.crashes < 4) await crash()
      done[partition]?.push(...records.map(({ offset }) => offset))
    }
  })
  await Promise.all(Array.from({ length: 20 }, (_, at) => client.topic(events).publish(1, { key: `${at}` })))
  await pass(10_000)
  const early = structuredClone(done)
  await pass(MINUTE)
  expect(early).toEqual([[], done[1]])
  expect(done.map((offsets) => offsets.length > 4 && offsets.every((each, at) => each === BigInt(at)))).toEqual([
    true,
    true,
  ])
  expect(done.flat()).toHaveLength(20)
})

test('other partitions go on while a batch waits for its turn behind a suspect', async () => {
  const jobs = defineQueue<number>('jobs', { lease: 100 })
  const events = defineTopic<number>('events', { partitions: 2 })
  const done: number[] = []
  const { client, pass, seen } = supervise(none, async (troupe, { crash, sleep }) => {
    troupe.queue(jobs).work(() => (seen.crashes === 0 ? sleep(100).then(crash) : never()))
    await sleep(500)
    const options = { group: 'books', from: 'earliest', autoCommit: true } as const
    for await (const { partition } of troupe.topic(events).subscribe(options)) {
      if (seen.crashes < 2) await crash()
      done.push(partition)
    }
  })
  await Promise.all(Array.from({ length: 20 }, (_, at) => client.topic(events).publish(1, { key: `${at}` })))
  await client.queue(jobs).send(1)
  await pass(10_000)
  expect(done).toHaveLength(1)
  await pass(MINUTE)
  expect(done.toSorted((a, b) => a - b)).toEqual([0, 1])
})
