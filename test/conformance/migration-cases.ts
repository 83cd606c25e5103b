/** The promises of the member `migration` of a driver, as cases for any engine. */

import { expect } from 'vitest'
import { required } from '../../src/base/assert.ts'
import { PARENT_HEADER } from '../../src/base/binary/headers.ts'
import type { Delivery, MarkSubject, MovedItem, MovedMessage, NamedQueue } from '../../src/contract/contract.ts'
import { WAITING_FOR_CHILDREN } from '../../src/contract/convention/flow.ts'
import {
  all,
  BRIEFLY,
  bytes,
  CALL,
  endOf,
  expectWaits,
  iterate,
  LOCK,
  type MigratedEngine,
  movedKey,
  OTHER,
  outgoing,
  queueOf,
  TOPIC,
  textOf,
  World,
} from './migration-world.ts'

type Cases = Readonly<Record<string, (world: World) => Promise<void>>>

const JOBS = queueOf('jobs')
const MAPS = ['plain', 'placed@shop', 'sorted@+range', 'spread@+hash-range', 'tenants@+directory']
const WHOLE = { from: '', until: '' }
const RECORD = { key: 'k', payload: bytes('record'), headers: {} }
const EMPTY_JOBS: MovedItem = { type: 'queue', ...JOBS, isPaused: false }
const RULE = { until: undefined, missed: 'all', payload: bytes('tick'), headers: {} } as const

function worker({ program }: World, queue: NamedQueue = JOBS, credit = 10): () => Promise<Delivery> {
  return iterate(program.queues.consume(queue, { consumer: 'worker', credit }))
}

function texts(messages: readonly Pick<MovedMessage, 'payload'>[]): readonly string[] {
  return messages.map(({ payload }) => textOf(payload) ?? '')
}

const MARKS: Cases = {
  async 'a mark is kept with its note, can be repeated, and refuses other marks that are not later'(world) {
    const { migration } = world
    const mark = { state: 'frozen', step: 2, other: OTHER, note: 'ü'.repeat(32_768) } as const
    expect(await migration.marks(CALL)).toEqual(new Map())
    await migration.mark(['queue a', 'topic a'], mark, CALL)
    await migration.mark(['topic a'], mark, CALL)
    await world.upset()
    for (const other of [{ step: 1 }, { note: 'another run' }, { state: 'open' } as const])
      expect(await endOf(migration.mark(['queue b', 'queue a'], { ...mark, ...other }, CALL))).toBe('FENCED')
    expect(Object.fromEntries(await migration.marks(CALL))).toEqual({ 'queue a': mark, 'topic a': mark })
  },

  async 'a frozen engine answers reads and lets writes wait, and takes them again once it is open'(world) {
    const { program } = world
    for (const map of MAPS) await program.maps.set(map, 't/a', bytes('1'), CALL)
    await program.queues.send(JOBS, outgoing('1'), CALL)
    await world.mark('frozen')
    await world.upset()
    await Promise.all([
      ...MAPS.map((map) => expectWaits(program.maps.set(map, 't/a', bytes('2'), BRIEFLY))),
      expectWaits(program.queues.send(JOBS, outgoing('2'), BRIEFLY)),
      expectWaits(program.topics.publish(TOPIC, RECORD, BRIEFLY)),
      expectWaits(program.locks.acquire('lock', { ...LOCK, ...BRIEFLY })),
    ])
    for (const map of MAPS) expect(await world.get(map, 't/a')).toBe('1')
    expect(texts(await world.messages('jobs'))).toEqual(['1'])
    await world.mark('open')
    for (const map of MAPS) await program.maps.set(map, 't/a', bytes('3'), CALL)
    for (const map of MAPS) expect(await world.get(map, 't/a')).toBe('3')
  },

  async 'workers, subscriptions and schedules rest while the engine is frozen, and go on after a cancellation'(world) {
    const { program } = world
    const work = worker(world)()
    const read = iterate(program.topics.subscribe(TOPIC, { group: 'g', batch: 1 }))
    await program.topics.publish(TOPIC, RECORD, CALL)
    const batch = await read()
    await program.queues.send(JOBS, outgoing('late', { delay: 2000 }), CALL)
    await program.schedules.schedule(queueOf('ticks'), 's', { ...RULE, rule: { at: world.engine.now() + 2000 } }, CALL)
    await world.mark('frozen')
    await batch.commit(CALL)
    const following = read()
    await world.engine.sleep(2000)
    expect(await world.isPending(work)).toBe(true)
    expect(await world.messages('ticks')).toEqual([])
    await world.mark('open')
    expect(textOf((await work).payload)).toBe('late')
    expect(textOf((await worker(world, queueOf('ticks'))()).payload)).toBe('tick')
    await program.topics.publish(TOPIC, RECORD, CALL)
    expect((await following).records[0]?.offset).toBe(1n)
  },

  async 'every call and stream on a moved engine fails with MIGRATED, which names the other engine'(world) {
    const { program } = world
    await program.maps.set('plain', 'a', bytes('1'), CALL)
    await program.topics.publish(TOPIC, RECORD, CALL)
    const hold = await program.locks.acquire('lock', LOCK)
    const streams = [
      worker(world)(),
      iterate(program.watches.watch('plain', WHOLE, {}))(),
      iterate(program.topics.subscribe(TOPIC, { batch: 1 }))(),
      iterate(program.topics.subscribe(TOPIC, { group: 'g', from: 'latest', batch: 1 }))(),
      program.locks.acquire('lock', { ...LOCK, wait: true }),
    ].map((call) => call.catch((error: unknown) => error))
    await world.engine.sleep(500)
    await world.mark('frozen')
    await world.mark('moved')
    const migrated = { code: 'MIGRATED', message: expect.stringContaining(OTHER) }
    for (const stream of streams) expect(await stream).toMatchObject(migrated)
    await world.upset()
    const late = await world.engine.connect()
    const calls = [
      ...MAPS.flatMap((map) => [late.maps.get(map, 't/a', CALL), program.maps.set(map, 't/a', bytes('2'), CALL)]),
      iterate(late.maps.scan('plain', WHOLE, { ...CALL, reverse: false, limit: 1 }))(),
      late.queues.send(JOBS, outgoing('a'), CALL),
      program.queues.send(JOBS, outgoing('a'), CALL),
      program.topics.publish(TOPIC, RECORD, CALL),
      late.locks.acquire('other', LOCK),
    ].map((call) => call.catch((error: unknown) => error))
    for (const call of calls) expect(await call).toMatchObject(migrated)
    await world.engine.sleep(LOCK.ttl)
    expect(hold.lost.aborted).toBe(true)
    expect(await late.maps.list?.(CALL)).toEqual([{ name: 'plain', keys: 1 }])
    expect(await late.queueAdmin.stats('jobs', CALL)).toMatchObject({ waiting: 0 })
    expect((await late.topicAdmin.partitions(TOPIC, CALL)).map(({ records }) => records).sort((a, b) => a - b)).toEqual(
      [0, 1],
    )
  },

  async 'a lock that is released in a frozen engine does not pass to the next in line'(world) {
    const { program } = world
    const hold = await program.locks.acquire('lock', LOCK)
    const next = program.locks.acquire('lock', { ...LOCK, wait: true }).catch((error: unknown) => error)
    await world.engine.sleep(300)
    await world.mark('frozen')
    const released = hold.release(CALL).catch(() => {})
    await world.engine.sleep(300)
    await world.mark('moved')
    expect(await next).toMatchObject({ code: 'MIGRATED' })
    await released
  },

  async 'a freeze leaves each transaction with all of its keys and messages, or with none'(world) {
    const { program } = world
    const commit = (at: number): Promise<unknown> => {
      const sets = MAPS.map((map) => ({ type: 'set', map, key: `t/${at}`, value: bytes('1') }) as const)
      const send = { type: 'send', queue: JOBS, message: outgoing(`t/${at}=1`, { key: `k${at}` }) } as const
      return program.transactions.commit({ map: 'plain', key: `t/${at}` }, [...sets, send], CALL)
    }
    for (const map of MAPS) await program.maps.delete(map, 't/0', CALL)
    let [begun, isOver] = [0, false]
    const committed: string[] = []
    const writers = Array.from({ length: 8 }, async () => {
      for (let at = begun++; !isOver; at = begun++)
        if ((await endOf(commit(at))) === 'done') committed.push(`t/${at}=1`)
    })
    while (committed.length < 20) await world.engine.sleep(5)
    await world.mark('frozen')
    isOver = true
    const sent = texts(await world.messages('jobs')).toSorted()
    for (const map of MAPS) expect((await world.keys(map)).toSorted()).toEqual(sent)
    await world.mark('moved')
    await Promise.all(writers)
    expect(committed.toSorted()).toEqual(sent)
  },

  async 'a mark of a queue or topic refuses whole transactions that send to it, while the rest goes on'(world) {
    const { program } = world
    const keys = ['a', 'b', 'c', 'd', 'e', 'f']
    const effects = [
      { type: 'send', queue: JOBS, message: outgoing('refused', { key: 'k' }) },
      { type: 'publish', topic: TOPIC, ...RECORD },
    ] as const
    const commits = (): Promise<string>[] =>
      keys.flatMap((key) =>
        effects.map((effect) => {
          const set = { type: 'set', map: 'plain', key, value: bytes('1') } as const
          return endOf(program.transactions.commit({ map: 'plain', key }, [set, effect], { timeout: 1500 }))
        }),
      )
    await program.queues.send(JOBS, outgoing('kept', { delay: 600_000 }), CALL)
    await program.topics.publish(TOPIC, RECORD, CALL)
    const work = endOf(worker(world)())
    await world.mark('frozen', 'queue jobs', 'topic events')
    expect(await Promise.all(commits())).not.toContain('done')
    await world.mark('moved', 'queue jobs', 'topic events')
    await world.upset()
    expect(new Set(await Promise.all(commits()))).toEqual(new Set(['MIGRATED']))
    expect(await work).toBe('MIGRATED')
    expect(await world.keys('plain')).toEqual([])
    await program.maps.set('plain', 'a', bytes('2'), CALL)
    await program.queues.send(queueOf('events'), outgoing('other'), CALL)
    const delivery = await worker(world, queueOf('events'))()
    expect(await endOf(required(delivery.commit?.([effects[0]], CALL), 'a commit'))).toBe('MIGRATED')
    await delivery.acknowledge(CALL)
    expect(texts(await world.messages('jobs'))).toEqual(['kept'])
    expect(await world.tool.queueAdmin.purge('jobs', 'all', CALL)).toBe(1)
    await world.tool.topicAdmin.delete('events', CALL)
    expect(await world.tool.topicAdmin.topics(CALL)).toEqual([])
  },

  async 'a frozen queue delivers nothing and its schedules rest, until it is open again'(world) {
    const { program, engine } = world
    await program.queues.send(JOBS, outgoing('waiting'), CALL)
    await program.queues.send(JOBS, outgoing('delayed', { delay: 1000 }), CALL)
    await program.schedules.schedule(JOBS, 's', { ...RULE, rule: { at: engine.now() + 1500 } }, CALL)
    await world.mark('frozen', 'queue jobs')
    const next = worker(world)
    const first = next()
    await engine.sleep(1500)
    expect(await world.isPending(first)).toBe(true)
    expect(texts(await world.messages('jobs')).toSorted()).toEqual(['delayed', 'waiting'])
    await world.mark('open', 'queue jobs')
    expect(texts([await first, await next(), await next()]).toSorted()).toEqual(['delayed', 'tick', 'waiting'])
  },
}

const KEYS: Cases = {
  async 'keys come in their order with revisions and remaining times, without those of leases'(world) {
    const { program, migration } = world
    const lease = await program.leases.lease({ ...CALL, ttl: 60_000 })
    for (const map of MAPS) {
      const { revision } = await program.maps.set(map, 't/c', bytes('3'), CALL)
      await program.maps.set(map, 't/a', bytes('1'), { ...CALL, ttl: 600_000 })
      await program.maps.set(map, 't/gone', bytes('0'), { ...CALL, ttl: 1 })
      await lease.set(map, 't/b', bytes('2'), CALL)
      await lease.set(map, 't/d', bytes('leased'), CALL)
      await program.maps.set(map, 't/d', bytes('4'), CALL)
      expect(await world.keys(map)).toEqual(['t/a=1', 't/c=3', 't/d=4'])
      const [first, second] = await all(migration.keys(map, CALL))
      expect(first?.ttl).toBeGreaterThan(500_000)
      expect(second).toMatchObject({ map, revision, ttl: undefined })
      expect(await migration.highest(CALL)).toBeGreaterThanOrEqual(revision)
    }
    await world.mark('moved')
    const places = ['t/d', 't/b', 't/gone', 't/a'].flatMap((key) => MAPS.map((map) => ({ map, key })))
    const found = await migration.find(places, CALL)
    expect(found).toMatchObject(places)
    expect(found.map(({ value }) => textOf(value))).toEqual(
      ['4', undefined, undefined, '1'].flatMap((one) => MAPS.map(() => one)),
    )
  },

  async 'changes name each key that was written or deleted since a position'(world) {
    const { program, migration } = world
    await program.maps.set('plain', 'before', bytes('1'), CALL)
    await program.maps.set('cleared', 'c', bytes('1'), CALL)
    let { position } = await migration.changes(undefined, CALL)
    for (const map of MAPS) await program.maps.set(map, 't/a', bytes('1'), CALL)
    await program.maps.delete('plain', 'before', CALL)
    await program.maps.clear?.('cleared', CALL)
    await program.locks.acquire('lock', LOCK)
    const named = new Set<string>()
    for (let isComplete = false; !isComplete;) {
      const changes = await migration.changes(position, CALL)
      for (const { map, key } of changes.keys) named.add(`${map} ${key}`)
      for (const map of changes.maps) named.add(`${map} c`)
      ;({ position, isComplete } = changes)
    }
    expect(named).toEqual(new Set([...MAPS.map((map) => `${map} t/a`), 'plain before', 'cleared c']))
  },

  async 'loaded keys stay hidden until the engine opens, and have higher revisions than in the source'(world) {
    const { program } = world
    const revision = BigInt(Math.floor(world.engine.now()) * 1000) + 5_000_000n
    await world.mark('filling')
    await world.load(
      ...MAPS.flatMap((map) => [
        movedKey(map, 't/a', 'old'),
        movedKey(map, 't/b', 'deleted'),
        movedKey(map, 't/a', 'new', { revision, ttl: 600_000 }),
        movedKey(map, 't/b', undefined),
      ]),
    )
    await world.upset()
    await Promise.all(MAPS.map((map) => expectWaits(program.maps.get(map, 't/a', BRIEFLY))))
    await expectWaits(program.maps.set('plain', 't/c', bytes('early'), BRIEFLY))
    for (const map of MAPS) expect(await world.keys(map)).toEqual(['t/a=new'])
    await world.load({ type: 'floor', number: 2n * revision })
    await world.mark('open')
    for (const map of MAPS) {
      const found = await program.maps.get(map, 't/a', CALL)
      expect(found.value && found.revision).toBeGreaterThan(revision)
      expect(found.value && found.ttl).toBeGreaterThan(500_000)
      expect((await program.maps.set(map, 't/c', bytes('1'), CALL)).revision).toBeGreaterThan(2n * revision)
    }
    expect((await program.locks.acquire('lock', LOCK)).token).toBeGreaterThan(2n * revision)
  },

  async 'a load is refused unless the engine is filling at its step'(world) {
    const load = (step: number): Promise<string> =>
      endOf(world.migration.load([movedKey('plain', 'a', '1')], { ...CALL, step }))
    expect(await load(1)).toBe('FENCED')
    await world.mark('filling')
    await world.mark('filling')
    expect([await load(1), await load(3)]).toEqual(['FENCED', 'FENCED'])
    await world.mark('open')
    expect([await load(2), await load(3)]).toEqual(['FENCED', 'FENCED'])
    expect(await world.keys('plain')).toEqual([])
  },

  async 'a queue is paused and resumed only at the step of its mark, or that of the engine'(world) {
    const pause = (isPaused: boolean, subject: MarkSubject, step: number): Promise<string> =>
      endOf(required(world.migration.pause?.('jobs', isPaused, { ...CALL, subject, step }), 'a pause'))
    const isPaused = async (): Promise<boolean> => (await world.program.queueAdmin.stats('jobs', CALL)).isPaused
    await world.program.queues.send(JOBS, outgoing('1'), CALL)
    for (const subject of ['engine', 'queue jobs'] as const) {
      await world.mark('open', subject)
      expect([await pause(true, subject, world.step), await isPaused()]).toEqual(['done', true])
      await world.mark('open', subject)
      expect([await pause(false, subject, world.step - 1), await isPaused()]).toEqual(['FENCED', true])
      expect([await pause(false, subject, world.step), await isPaused()]).toEqual(['done', false])
    }
  },

  async 'a held lock is listed with its remaining time, and a loaded hold keeps others out for that long'(world) {
    const { program, migration } = world
    await program.locks.acquire('lock', { ...LOCK, permits: 2, of: 3, lockDelay: 500 })
    await world.mark('frozen')
    const holds = await migration.holds(CALL)
    expect(holds).toMatchObject([{ type: 'hold', name: 'lock', permits: 2, of: 3 }])
    expect(holds[0]?.ms).toBeGreaterThan(1000)
    expect(holds[0]?.ms).toBeLessThanOrEqual(3500)
    await world.mark('filling')
    await world.load({ type: 'unlock' }, ...holds.map((hold) => ({ ...hold, ms: 2000 })))
    await world.mark('open')
    const late = await world.engine.connect()
    expect(await endOf(late.locks.acquire('lock', { ...LOCK, permits: 2, of: 3 }))).toBe('LOCKED')
    await late.locks.acquire('lock', { ...LOCK, permits: 3, of: 3, wait: true })
  },

  async 'an engine that has moved is emptied and filled again while its old programs are still connected'(world) {
    const { program, tool } = world
    for (const map of MAPS) await program.maps.set(map, 't/old', bytes('1'), CALL)
    await (await program.leases.lease({ ...CALL, ttl: 600_000 })).set('leased', 'a', bytes('1'), CALL)
    await program.locks.acquire('lock', { ...LOCK, ttl: 600_000, lockDelay: 600_000 })
    await program.queues.send(JOBS, outgoing('old'), CALL)
    await worker(world)()
    await program.schedules.schedule(JOBS, 's', { ...RULE, rule: { every: 600_000 } }, CALL)
    await program.topics.publish(TOPIC, RECORD, CALL)
    await iterate(program.topics.subscribe(TOPIC, { group: 'g', batch: 1 }))()
    await world.mark('moved')
    await world.mark('filling')
    await world.load(
      ...MAPS.map((name) => ({ type: 'drop', kind: 'map', name }) as const),
      { type: 'drop', kind: 'queue', name: 'jobs' },
      { type: 'drop', kind: 'topic', name: 'events' },
      { type: 'unlock' },
      movedKey('plain', 'new', '2'),
    )
    expect(await world.migration.queues(CALL)).toEqual([])
    expect(await tool.topicAdmin.topics(CALL)).toEqual([])
    expect(await tool.topicAdmin.groups('events', CALL)).toEqual([])
    await world.upset()
    await world.mark('open')
    expect(await tool.maps.list?.(CALL)).toEqual([{ name: 'plain', keys: 1 }])
    expect(await tool.schedules.schedules(CALL)).toEqual([])
    expect(await tool.queueAdmin.stats('jobs', CALL)).toMatchObject({ waiting: 0, leased: 0 })
    await tool.locks.acquire('lock', LOCK)
    expect(await world.get('plain', 'new')).toBe('2')
  },
}

const QUEUES: Cases = {
  async 'messages come with their state, and a delivery under way counts as no attempt'(world) {
    const { program } = world
    const key = 'k'
    await program.queues.send(JOBS, outgoing('dead', { key }), CALL)
    await program.queues.send(JOBS, outgoing('retried', { key, headers: { a: 'b' }, priority: 3, ttl: 900_000 }), CALL)
    await program.queues.send(JOBS, outgoing('behind', { key }), CALL)
    const next = worker(world)
    await (await next()).reject('rejected', bytes('fatal'), CALL)
    const retried = await next()
    await retried.progress?.(bytes('half'), CALL)
    await retried.retry(600_000, bytes('failed'), CALL)
    await program.queues.send(JOBS, outgoing('held', { key: 'other' }), CALL)
    await next()
    await world.tool.queueAdmin.pause('jobs', true, CALL)
    await world.mark('frozen')
    expect(await world.migration.queues(CALL)).toEqual([{ type: 'queue', ...JOBS, isPaused: true }])
    const messages = await world.messages('jobs')
    const [dead, second, held] = ['dead', 'retried', 'held'].map((text) => messages[texts(messages).indexOf(text)])
    expect(texts(messages.filter((message) => message.key === key && !message.death))).toEqual(['retried', 'behind'])
    expect(dead).toMatchObject({ death: { reason: 'rejected' }, attempts: 1 })
    expect(second).toMatchObject({ attempts: 1, headers: { a: 'b' }, priority: 3, death: undefined })
    expect([second?.firstError, second?.lastError, second?.progress].map(textOf)).toEqual(['failed', 'failed', 'half'])
    expect(second?.dueAt).toBeGreaterThan(world.engine.now() + 500_000)
    expect(second?.expiresAt).toBeGreaterThan(world.engine.now() + 800_000)
    expect(held).toMatchObject({ attempts: 0, lastError: undefined })
  },

  async 'loaded messages are read back as they were, and are delivered in the order of their key'(world) {
    const now = Math.floor(world.engine.now())
    const queue = queueOf('jobs', { limit: 1 })
    const failed = { attempts: 2, firstError: bytes('first'), lastError: bytes('last'), progress: bytes('half') }
    const given = [
      world.message('jobs', 'a1', { key: 'a', headers: { x: 'y' }, priority: 5, expiresAt: now + 900_000, ...failed }),
      world.message('jobs', 'a2', { key: 'a', payload: new Uint8Array(1_200_000).fill(7) }),
      world.message('jobs', 'a3', { key: 'a' }),
      world.message('jobs', 'b1', { key: 'b', attempts: 1, dueAt: now + 600_000 }),
      world.message('jobs', 'b2', { key: 'b' }),
      world.message('jobs', 'c1', { key: 'c', ...failed, death: { reason: 'attempts', at: now - 1000 } }),
    ]
    await world.mark('filling')
    await world.load(EMPTY_JOBS, world.message('jobs', 'replaced'), { ...EMPTY_JOBS, rules: queue.rules }, ...given)
    await world.upset()
    const plain = (message: MovedMessage): object => {
      const { blocksKey: _, id: _id, payload, firstError, lastError, progress, ...rest } = message
      return { ...rest, bytes: [payload, firstError, lastError, progress].map(textOf) }
    }
    const found = (await world.messages('jobs')).toSorted((a, b) => a.key.localeCompare(b.key))
    expect(found.map(plain)).toEqual(given.map(plain))
    await world.mark('open')
    const next = worker(world, queue)
    for (const [at, attempt] of [3, 1, 1].entries()) {
      const delivery = await next()
      expect(delivery.attempt).toBe(attempt)
      expect(textOf((await delivery.large?.fetch()) ?? delivery.payload)).toBe(textOf(given[at]?.payload))
      await delivery.acknowledge(CALL)
    }
    expect(await world.isPending(next())).toBe(true)
    expect(await world.tool.queueAdmin.stats('jobs', CALL)).toMatchObject({ waiting: 1, delayed: 1, dead: 1 })
  },

  async 'deduplication ids stay in use, and a successor still follows its message'(world) {
    const { program } = world
    const send = async (text: string, id: string, mode: 'drop' | 'requeue', window = 0): Promise<boolean> => {
      const message = outgoing(text, { key: id, deduplication: { id, mode, window } })
      return (await program.queues.send(JOBS, message, CALL)).isDuplicate
    }
    await send('done', 'window', 'drop', 600_000)
    const leaving = new AbortController()
    const first = iterate(program.queues.consume(JOBS, { consumer: 'first', credit: 1, signal: leaving.signal }))
    await (await first()).acknowledge(CALL)
    leaving.abort()
    await send('live', 'live', 'drop')
    await send('first', 'again', 'requeue')
    await send('second', 'again', 'requeue')
    await world.mark('frozen')
    const items = await all(world.migration.messages('jobs', CALL))
    expect(items.at(-1)).toMatchObject({ type: 'window', deduplication: 'window' })
    await world.mark('filling')
    await world.load(EMPTY_JOBS, ...items)
    await world.upset()
    expect(await world.windows('jobs')).toMatchObject([{ deduplication: 'window' }])
    expect(texts((await world.messages('jobs')).filter(({ isSuccessor }) => isSuccessor))).toEqual(['second'])
    await world.mark('open')
    expect([await send('no', 'window', 'drop'), await send('no', 'live', 'drop')]).toEqual([true, true])
    const next = worker(world)
    const delivered = [await next(), await next()]
    expect(texts(delivered).toSorted()).toEqual(['first', 'live'])
    for (const delivery of delivered) await delivery.acknowledge(CALL)
    expect(textOf((await next()).payload)).toBe('second')
    expect(await send('yes', 'live', 'drop')).toBe(false)
  },

  async 'a flow keeps the results of its children, and goes on when the others are done'(world) {
    const { program } = world
    const flows = queueOf('flows')
    const children = ['a', 'b', 'c'].map(
      (text) => ({ queue: JOBS, message: outgoing(text, { key: 'k' }), ifDead: 'continue' }) as const,
    )
    const flow = { name: 'report', queue: flows, message: outgoing('flow'), children }
    const finish = async (child: Delivery): Promise<void> => {
      const parent = required(child.headers[PARENT_HEADER], 'the parent of a child')
      await child.commit?.([{ type: 'arrive', parent, value: child.payload }], CALL)
    }
    await program.flows.sendFlow(flow, CALL)
    const leaving = new AbortController()
    const first = iterate(program.queues.consume(JOBS, { consumer: 'first', credit: 1, signal: leaving.signal }))
    await finish(await first())
    await (await first()).reject('rejected', bytes('broken'), CALL)
    leaving.abort()
    await world.mark('frozen')
    const [waiting, others] = [await world.messages('flows'), await world.messages('jobs')]
    const ends = [{ state: 'done' }, { state: 'dead', death: 'rejected', queue: 'jobs' }, undefined]
    expect(waiting).toMatchObject([{ dueAt: WAITING_FOR_CHILDREN, flow: { name: 'report', ends } }])
    const parents = [{ queue: 'flows', flow: 'report', child: 2, ifDead: 'continue' }]
    expect(others.find(({ death }) => death === undefined)).toMatchObject({ parents })
    expect(others.map(({ headers }) => headers)).toEqual([{}, {}])
    await world.mark('filling')
    await world.load(EMPTY_JOBS, { type: 'queue', ...flows, isPaused: false }, ...waiting)
    await world.load(...others)
    await world.upset()
    await world.mark('open')
    expect((await program.flows.sendFlow(flow, CALL)).isDuplicate).toBe(true)
    const delivered = worker(world, flows)()
    expect(await world.isPending(delivered)).toBe(true)
    await finish(await worker(world)())
    const outcomes = await program.flows.outcomes?.('flows', (await delivered).id, CALL)
    expect(outcomes?.map((end) => (end?.state === 'done' ? textOf(end.result) : end?.state))).toEqual([
      'a',
      'dead',
      'c',
    ])
  },

  async 'a loaded schedule goes on at its next time, also if that has passed'(world) {
    const { program, engine } = world
    const now = Math.floor(engine.now())
    const usual = { type: 'schedule', ...RULE, overlap: 'queue', queue: 'jobs', isPaused: false } as const
    const counts = { missedCount: 2, missedTimes: [now - 9000], skippedCount: 1, lastFiring: undefined }
    const schedules = [
      { ...usual, ...counts, id: 'cron', rule: { cron: '0 0 1 1 *', timeZone: 'UTC' }, nextAt: now - 5000 },
      {
        ...usual,
        ...counts,
        id: 'ended',
        rule: { at: now - 5000 },
        nextAt: undefined,
        lastFiring: `ended@${(now - 5000) * 1000}`,
      },
      { ...usual, ...counts, id: 'every', rule: { every: 900_000 }, nextAt: now - 4000 },
      { ...usual, ...counts, id: 'paused', rule: { every: 1000 }, nextAt: undefined, isPaused: true },
    ]
    await world.mark('filling')
    await world.load(EMPTY_JOBS, ...schedules)
    await world.upset()
    const listed = (await world.tool.schedules.schedules(CALL)).toSorted((a, b) => a.id.localeCompare(b.id))
    expect(listed.map((status) => ({ type: 'schedule', ...status }))).toMatchObject(
      schedules.map((schedule) => ({ ...schedule, payload: expect.anything() })),
    )
    await world.mark('open')
    await program.schedules.schedule(JOBS, 'every', { ...RULE, rule: { every: 900_000 } }, CALL)
    const next = worker(world)
    const firings = [await next(), await next()].map(({ headers }) => headers['troupe-firing'] ?? '')
    expect(firings.toSorted()).toEqual([`cron@${(now - 5000) * 1000}`, `every@${(now - 4000) * 1000}`])
    expect(await world.isPending(next())).toBe(true)
  },

  async 'records keep their offsets and times, and a group goes on where it was'(world) {
    const { program, tool } = world
    const time = Math.floor(world.engine.now()) + 3_600_000
    const place = { topic: 'events', partition: 1 }
    const records = [5n, 6n, 9n].map((offset) => ({ type: 'record', ...place, ...RECORD, offset, time }) as const)
    await world.mark('filling')
    await world.load({ type: 'topic', ...TOPIC }, ...records)
    await world.load(
      { type: 'topic', ...TOPIC },
      ...records,
      { type: 'partition', ...place, first: 6n, end: 12n },
      { type: 'partition', ...place, partition: 0, first: 3n, end: 3n },
      { type: 'group', topic: 'events', group: 'g', offsets: [3n, 7n] },
    )
    const read = await tool.topicAdmin.read?.('events', { partition: 1, from: 0n, limit: 10 }, CALL)
    expect(read?.map((record) => [record.offset, record.time])).toEqual([6n, 9n].map((offset) => [offset, time]))
    await world.mark('open')
    const published = await Promise.all(
      ['a', 'b', 'c', 'd'].map((key) => program.topics.publish(TOPIC, { ...RECORD, key }, CALL)),
    )
    const firstIn = (partition: number): bigint | undefined =>
      published.filter((one) => one.partition === partition).toSorted((a, b) => Number(a.offset - b.offset))[0]?.offset
    expect([firstIn(0), firstIn(1)]).toEqual([3n, 12n])
    await world.upset()
    const next = iterate(program.topics.subscribe(TOPIC, { group: 'g', batch: 1 }))
    let batch = await next()
    for (; batch.partition === 0; batch = await next()) await batch.commit(CALL)
    expect(batch.records[0]?.offset).toBe(9n)
  },
}

/** Each case gets an engine of its own. */
export const MIGRATION_CASES: readonly {
  readonly name: string
  readonly run: (engine: MigratedEngine) => Promise<void>
}[] = Object.entries({ ...MARKS, ...KEYS, ...QUEUES }).map(([name, run]) => ({
  name,
  run: async (engine) => run(await World.enter(engine)),
}))
