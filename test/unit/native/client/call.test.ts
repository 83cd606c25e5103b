import { describe, expect, test } from 'vitest'
import { ByteWriter } from '../../../../src/base/binary/bytes.ts'
import type { TroupeError } from '../../../../src/base/error.ts'
import type { SessionId } from '../../../../src/base/identity.ts'
import type { TracedOptions } from '../../../../src/contract/facet/call.ts'
import { SHARD_LIMITS, Shard } from '../../../../src/native/engine/machine/shard/shard.ts'
import { BatchWriter } from '../../../../src/native/format/command/batch.ts'
import { COMMAND, encodeHead, encodeSet, sequenceAt } from '../../../../src/native/format/command/command.ts'
import { LEVEL } from '../../../../src/native/format/command/level.ts'
import { OPERATION } from '../../../../src/native/format/wire/request.ts'
import { testSeeds } from '../../../seeds.ts'
import { text, World } from './world.ts'

const codeOf = (promise: Promise<unknown>): Promise<string> =>
  promise.then(
    () => 'resolved',
    (error: TroupeError) => error.code ?? error.message,
  )

const rejectionOf = (promise: Promise<unknown>): Promise<TroupeError> =>
  promise.then(
    () => {
      throw new Error('resolved')
    },
    (error: TroupeError) => error,
  )

describe('a call', () => {
  test('the result of each read and write has a `receipt` that says what the engine has guaranteed', async () => {
    const world = new World()
    const { maps } = world.driver()
    const { revision, receipt } = await world.time.until(maps.set('m', 'a', text('1'), {}))
    expect(receipt).toMatchObject({ guarantee: 'linearizable', ageMs: 0, durability: 'memory' })
    const found = await world.time.until(maps.get('m', 'a', {}))
    expect(found).toMatchObject({ value: text('1'), revision, receipt })
    expect(await world.time.until(maps.delete('m', 'a', {}))).toMatchObject({ existed: true })
    expect(await world.time.until(maps.get('m', 'a', {}))).toMatchObject({ value: undefined })
  })

  test('the receipt of a local read says how old the answer is', async () => {
    const world = new World()
    const found = await world.time.until(world.driver().maps.get('m', 'a', { read: 'local' }))
    expect(found.receipt).toMatchObject({ guarantee: 'local', ageMs: 7 })
  })

  test('small calls of one turn of the event loop leave in one frame', async () => {
    const world = new World()
    const { maps } = world.driver()
    await world.time.until(maps.get('m', 'a', {}))
    const peer = world.engines[0]?.channels[0]?.peer
    const before = peer?.frames ?? 0
    await world.time.until(Promise.all(Array.from({ length: 100 }, (_, at) => maps.set('m', `${at}`, text(''), {}))))
    expect((peer?.frames ?? 0) - before).toBe(1)
  })

  test('a frame leaves as soon as it is large, but a traced write stays with the question for its durations', async () => {
    const world = new World()
    const { maps } = world.driver()
    await world.time.until(maps.set('m', 'a', text(''), {}))
    const peer = world.engines[0]?.channels[0]?.peer
    const before = peer?.frames ?? 0
    const traced: TracedOptions = { trace: { context: { traceId: '1', spanId: '2', isSampled: true } } }
    const writes = [{}, traced].map((options) => maps.set('m', 'a', new Uint8Array(62_000), options))
    expect((peer?.frames ?? 0) - before).toBe(2)
    await world.time.until(Promise.all(writes))
    expect((peer?.frames ?? 0) - before).toBe(2)
  })

  test('`settled` waits for writes under way, but not for reads', async () => {
    const world = new World()
    const driver = world.driver()
    await world.time.until(driver.maps.get('m', 'a', {}))
    await world.time.until(driver.settled?.() ?? Promise.reject(new Error('the driver has writes')))
    world.conduct = (_, { operation }) => (operation === OPERATION.query ? 'ignore' : 'answer')
    const read = codeOf(driver.maps.get('m', 'a', { timeout: 1000 }))
    const ends: string[] = []
    const writes = ['a', 'b'].map((key) => driver.maps.set('m', key, text('1'), {}).then(() => ends.push(key)))
    await world.time.until((driver.settled?.() ?? Promise.resolve()).then(() => ends.push('settled')))
    expect(ends).toEqual(['a', 'b', 'settled'])
    await Promise.all(writes)
    expect(await world.time.until(read)).toBe('TIMEOUT')
  })

  test('a write whose condition fails rejects with CONFLICT and the current revision', async () => {
    const world = new World()
    const { maps } = world.driver()
    const { revision } = await world.time.until(maps.set('m', 'a', text('1'), {}))
    const error = await world.time.until(rejectionOf(maps.set('m', 'a', text('2'), { ifRevision: 0n })))
    expect(error).toMatchObject({ code: 'CONFLICT', details: { revision } })
    expect(await world.time.until(codeOf(maps.delete('m', 'a', { ifRevision: -1n })))).toBe('CONFLICT')
  })

  test('a write that the engine refuses rejects with the error of the engine', async () => {
    const world = new World()
    world.conduct = () => 'refuse'
    expect(await world.time.until(codeOf(world.driver().maps.set('m', 'a', text('1'), {})))).toBe('OVERLOADED')
  })

  test('a call with an invalid timeout, or a question about an invalid operation id, rejects with INVALID_ARGUMENT', async () => {
    const world = new World()
    const driver = world.driver()
    expect(await world.time.until(codeOf(driver.maps.get('m', 'a', { timeout: -1 })))).toBe('INVALID_ARGUMENT')
    const timeout = Number.NaN
    expect(await world.time.until(codeOf(driver.maps.get('m', 'a', { timeout })))).toBe('INVALID_ARGUMENT')
    expect(await world.time.until(codeOf(driver.outcome('99.1.1', {})))).toBe('INVALID_ARGUMENT')
  })

  test('a program with 64 MiB of unanswered writes gets OVERLOADED for the next one', { tags: 'long' }, async () => {
    const world = new World()
    const { maps } = world.driver()
    const megabyte = new Uint8Array(1024 * 1024 - 1024)
    const calls = Array.from({ length: 65 }, (_, at) => codeOf(maps.set('m', `${at}`, megabyte, {})))
    const ends = await world.time.until(Promise.all(calls))
    expect(ends.filter((end) => end === 'resolved').length).toBeGreaterThan(60)
    expect(ends.at(-1)).toBe('OVERLOADED')
    expect(await world.time.until(codeOf(maps.set('m', 'later', megabyte, {})))).toBe('resolved')
  })

  test('if the connection to the engine is full, writes wait and are sent as soon as there is room', async () => {
    const world = new World()
    const { maps } = world.driver()
    await world.time.until(maps.get('m', 'a', {}))
    const peer = world.engines[0]?.channels[0]?.peer
    if (peer === undefined) throw new Error('no channel')
    peer.isFull = true
    const calls = [codeOf(maps.set('m', 'a', text('1'), {})), codeOf(maps.set('m', 'b', text('1'), {}))]
    await world.time.advance(100)
    calls.push(codeOf(maps.set('m', 'c', text('1'), {})))
    await world.time.advance(100)
    expect(world.executed).toBe(0)
    peer.isFull = false
    expect(await world.time.until(Promise.all(calls))).toEqual(['resolved', 'resolved', 'resolved'])
    expect(world.executed).toBe(3)
  })
})

describe('a write that is sent again', () => {
  testSeeds('a write that is sent again has its effect once, however many replies are lost', 5, async (seeds) => {
    for (const seed of seeds) {
      const world = new World({ seed, shards: 1 })
      const { maps } = world.driver()
      const execute = world.execute.bind(world)
      // One reply in ten is lost after the command was executed.
      world.conduct = (_, { operation }) => {
        if (operation !== 1 || world.random.next() >= 0.1) return 'answer'
        return world.random.next() < 0.5 ? 'leader-lost' : 'execute-silently'
      }
      let lost = 0
      world.execute = (group, command) => {
        const answer = execute(group, command)
        if (world.random.next() < 0.05) {
          lost++
          world.engines[0]?.cut()
        }
        return answer
      }
      const counters = 8
      const rounds = 25
      const increment = async (): Promise<void> => {
        for (let round = 0; round < rounds;) {
          const found = await maps.get('m', 'n', {})
          const count = found.value === undefined ? 0 : Number(new TextDecoder().decode(found.value))
          const ifRevision = found.value === undefined ? 0n : found.revision
          const end = await codeOf(maps.set('m', 'n', text(`${count + 1}`), { ifRevision, timeout: 50_000 }))
          if (end === 'resolved') round++
          else if (end !== 'CONFLICT') throw new Error(end)
        }
      }
      const cutter = world.time
      const all = Promise.all(Array.from({ length: counters }, increment))
      let isDone = false
      all.then(
        () => (isDone = true),
        () => (isDone = true),
      )
      // Cut the connection, because only that ends the wait for an answer that never comes.
      while (!isDone) {
        await cutter.advance(100)
        world.engines[0]?.cut()
      }
      await all
      const final = await world.time.until(maps.get('m', 'n', {}))
      expect(new TextDecoder().decode(final.value)).toBe(`${counters * rounds}`)
      expect(lost).toBeGreaterThan(0)
    }
  })

  test('a write that the old leader did not answer goes to the new leader', async () => {
    const world = new World({ nodes: 3, direct: true })
    const { maps } = world.driver()
    await world.time.until(maps.set('m', 'a', text('0'), {}))
    await world.time.advance(100)
    world.leaders = world.leaders.map(() => 'n1')
    world.elect('n1')
    world.conduct = (engine) => (engine.node === 'n1' ? 'ignore' : 'answer')
    const call = codeOf(maps.set('m', 'a', text('1'), {}))
    await world.time.advance(500)
    world.elect('n2', ['n1'])
    const before = world.time.now()
    expect(await world.time.until(call)).toBe('resolved')
    expect(world.time.now() - before).toBeLessThan(10)
  })

  test('if a node hangs, calls go to other nodes as soon as these know a new leader', async () => {
    const world = new World({ nodes: 3, direct: true, shards: 6 })
    const { maps } = world.driver()
    const keys = Array.from({ length: 60 }, (_, at) => `key-${at}`)
    const writeAll = () => Promise.all(keys.map((key) => codeOf(maps.set('m', key, text('0'), {}))))
    await world.time.until(writeAll())
    world.conduct = (engine) => (engine.node === 'n1' ? 'ignore' : 'answer')
    const stuck = writeAll()
    await world.time.advance(700)
    world.elect('n3', ['n1'])
    const before = world.time.now()
    expect(new Set(await world.time.until(stuck))).toEqual(new Set(['resolved']))
    expect(new Set(await world.time.until(writeAll()))).toEqual(new Set(['resolved']))
    expect(world.time.now() - before).toBeLessThan(50)
  })

  test('a write that the leader has executed before it crashed is not executed again by the next leader', async () => {
    const world = new World({ nodes: 3, direct: true })
    const { maps } = world.driver()
    const keys = Array.from({ length: 40 }, (_, at) => `key-${at}`)
    await world.time.until(Promise.all(keys.map((key) => maps.set('m', key, text('0'), {}))))
    world.conduct = (engine) => (engine.node === 'n1' ? 'execute-silently' : 'answer')
    const calls = keys.map((key) => codeOf(maps.set('m', key, text('1'), { ifRevision: 0n })))
    const settled = keys.map((key) => codeOf(maps.set('m', key, text('1'), {})))
    await world.time.settle()
    world.engines[0]?.crash()
    await world.time.advance(300)
    world.elect('n2', ['n1'])
    expect(new Set(await world.time.until(Promise.all(calls)))).toEqual(new Set(['CONFLICT']))
    expect(new Set(await world.time.until(Promise.all(settled)))).toEqual(new Set(['resolved']))
  })

  test('if a write may have been executed and the shard has forgotten its session, the write is not sent again: it rejects with OUTCOME_UNKNOWN', async () => {
    const world = new World({ shards: 1 })
    const { maps } = world.driver()
    await world.time.until(maps.set('m', 'a', text('0'), {}))
    world.conduct = () => 'execute-silently'
    const call = codeOf(maps.set('m', 'a', text('1'), {}))
    await world.time.settle()
    world.shards[0]?.restore(withoutSessions(world.time.wallTime() * 1000))
    world.conduct = () => 'answer'
    world.engines[0]?.cut()
    expect(await world.time.until(call)).toBe('OUTCOME_UNKNOWN')
    expect(await world.time.until(codeOf(maps.set('m', 'a', text('2'), {})))).toBe('resolved')
  })

  test('if a write was certainly not executed and the shard has forgotten its session, the driver sends the write in a new session', async () => {
    const world = new World({ shards: 1 })
    const { maps } = world.driver()
    await world.time.until(maps.set('m', 'a', text('0'), {}))
    world.shards[0]?.restore(withoutSessions(world.time.wallTime() * 1000))
    expect(await world.time.until(codeOf(maps.set('m', 'a', text('2'), {})))).toBe('resolved')
  })
})

/** The state of a shard that has forgotten every session which began before this time. */
function withoutSessions(time: number): Iterable<Uint8Array> {
  const shard = new Shard({ ...SHARD_LIMITS, sessions: 1, expiredSessions: 1 })
  for (const session of [1, 2]) {
    const batch = new BatchWriter()
    const command = new ByteWriter()
    const sequence = sequenceAt(time)
    const envelope = { session: session as SessionId, sequence, acknowledged: sequence }
    encodeHead(command, COMMAND.set, envelope)
    encodeSet(command, { map: 'm', key: 'k', value: text('0') })
    batch.add(command.take())
    shard.apply(batch.finish(time, LEVEL), () => {})
  }
  return shard.freeze().chunks()
}

describe('a write without a reply', () => {
  test('a write that gets no reply does not delay thousands of later ones, and takes effect once', {
    tags: 'long',
  }, async () => {
    const world = new World({ shards: 1 })
    const { maps } = world.driver()
    await world.time.until(maps.set('m', 'n', text('0'), {}))
    world.conduct = () => 'execute-silently'
    const straggler = maps.set('m', 'n', text('1'), { timeout: 60_000 })
    await world.time.settle()
    const executed = world.executed
    world.conduct = () => 'answer'
    const write = (at: number) => codeOf(maps.set('m', `${at}`, text('2'), {}))
    for (let round = 0; round < 10; round++) {
      const ends = await world.time.until(Promise.all(Array.from({ length: 1000 }, (_, at) => write(at))))
      expect(new Set(ends)).toEqual(new Set(['resolved']))
    }
    const later = await world.time.until(maps.set('m', 'other', text('3'), {}))
    world.engines[0]?.cut()
    expect((await world.time.until(straggler)).revision).toBeLessThan(later.revision)
    expect(world.executed - executed).toBe(10_002)
  })
})

describe('a call that times out', () => {
  test('if its shard has no leader when the timeout passes, a call rejects with NO_QUORUM, and the error names the shard', async () => {
    const world = new World({ shards: 1 })
    world.conduct = () => 'not-leader'
    const { maps } = world.driver()
    const error = await world.time.until(rejectionOf(maps.set('m', 'a', text('1'), { timeout: 1000 })))
    expect(error).toMatchObject({ code: 'NO_QUORUM', details: { shard: 0 } })
    expect(error.message).toContain('shard 0')
    expect(world.time.now()).toBeLessThan(1010)
    expect(await world.time.until(codeOf(maps.get('m', 'a', { timeout: 1000 })))).toBe('NO_QUORUM')
  })

  test('a call rejects with UNREACHABLE if no node can be reached, and the error has the addresses', async () => {
    const world = new World({ nodes: 2, direct: true })
    for (const engine of world.engines) engine.crash()
    const error = await world.time.until(rejectionOf(world.driver().maps.get('m', 'a', {})))
    expect(error).toMatchObject({ code: 'UNREACHABLE', details: { addresses: ['n1.test:1', 'n2.test:1'] } })
  })

  test('a read without a reply rejects with TIMEOUT', async () => {
    const world = new World()
    world.conduct = () => 'ignore'
    expect(await world.time.until(codeOf(world.driver().maps.get('m', 'a', { timeout: 20 })))).toBe('TIMEOUT')
  })

  test('a write without a reply rejects with OUTCOME_UNKNOWN, and `outcome` tells whether it was committed', async () => {
    const world = new World({ shards: 1 })
    const driver = world.driver()
    await world.time.until(driver.maps.set('m', 'a', text('0'), {}))
    for (const conduct of ['execute-silently', 'ignore', 'leader-lost'] as const) {
      world.conduct = () => conduct
      const error = await world.time.until(rejectionOf(driver.maps.set('m', 'a', text(conduct), { timeout: 50 })))
      expect(error.code).toBe('OUTCOME_UNKNOWN')
      world.conduct = () => 'answer'
      const outcome = await world.time.until(driver.outcome(String(error.details.operationId), {}))
      expect(outcome).toBe(conduct === 'execute-silently' ? 'committed' : 'not-committed')
      expect(await world.time.until(codeOf(driver.maps.set('m', 'a', text('next'), {})))).toBe('resolved')
    }
  })

  test('calls wait until enough nodes have started to create the cluster, or reject with NO_QUORUM when their time is over', async () => {
    const world = new World()
    world.epoch = 0
    const { maps } = world.driver()
    // Try twice: when the first call begins, no node has reported yet that the cluster is not founded.
    for (let asked = 0; asked < 2; asked++) {
      const call = world.time.until(maps.get('m', 'a', { timeout: 100 }))
      await expect(call).rejects.toMatchObject({
        code: 'NO_QUORUM',
        message: expect.stringContaining('Start the missing ones'),
      })
    }
    const call = maps.set('m', 'a', text('1'), {})
    await world.time.advance(100)
    world.epoch = 1
    world.engines[0]?.publish()
    await world.time.until(call)
  })

  test('a driver still works after 70,000 of its calls have timed out', { tags: 'long' }, async () => {
    const world = new World({ nodes: 1, direct: true })
    world.engines[0]?.crash()
    const { maps } = world.driver()
    const calls = Array.from({ length: 70_000 }, () => codeOf(maps.get('m', 'a', { timeout: 10 })))
    const ends = await world.time.until(Promise.all(calls))
    expect(new Set(ends)).toEqual(new Set(['UNREACHABLE', 'OVERLOADED']))
    for (const engine of world.engines) engine.isUp = true
    expect(await world.time.until(codeOf(maps.get('m', 'a', {})))).toBe('resolved')
  })
})

describe('a call whose signal aborts', () => {
  test('a write whose signal has already aborted rejects with the reason and is not sent', async () => {
    const world = new World()
    const reason = new Error('no')
    const signal = AbortSignal.abort(reason)
    expect(await world.time.until(rejectionOf(world.driver().maps.set('m', 'a', text('1'), { signal })))).toBe(reason)
    expect(world.executed).toBe(0)
  })

  test('a write that is aborted before a leader has accepted it rejects with the reason of its signal', async () => {
    const world = new World()
    world.conduct = () => 'not-leader'
    const controller = new AbortController()
    const call = rejectionOf(world.driver().maps.set('m', 'a', text('1'), { signal: controller.signal }))
    await world.time.advance(15)
    controller.abort(new Error('no'))
    expect((await world.time.until(call)).message).toBe('no')
  })

  test('after an abort, a write that was sent rejects with OUTCOME_UNKNOWN, and a read with the reason', async () => {
    const world = new World()
    world.conduct = () => 'ignore'
    const { maps } = world.driver()
    const controller = new AbortController()
    const reason = new Error('no')
    const write = rejectionOf(maps.set('m', 'a', text('1'), { signal: controller.signal }))
    const read = rejectionOf(maps.get('m', 'a', { signal: controller.signal }))
    await world.time.advance(15)
    controller.abort(reason)
    expect(await world.time.until(write)).toMatchObject({ code: 'OUTCOME_UNKNOWN', cause: reason })
    expect(await world.time.until(read)).toBe(reason)
  })
})

describe('a closed driver', () => {
  test('closing the driver ends the calls under way, and refuses later ones', async () => {
    const world = new World()
    world.conduct = () => 'ignore'
    const driver = world.driver()
    const write = codeOf(driver.maps.set('m', 'a', text('1'), {}))
    const read = codeOf(driver.maps.get('m', 'a', {}))
    await world.time.advance(15)
    const waiting = codeOf(driver.maps.get('m', 'b', {}))
    await driver.close()
    expect(await write).toBe('OUTCOME_UNKNOWN')
    expect(await read).toBe('CLOSED')
    expect(await waiting).toBe('CLOSED')
    expect(await codeOf(driver.maps.get('m', 'a', {}))).toBe('CLOSED')
    await driver.close()
    await world.time.settle()
    expect(world.engines[0]?.channels).toEqual([])
  })
})

describe('damaged frames', () => {
  test('if a damaged frame arrives, the driver closes the connection, and every call still gets its answer over another one', {
    tags: 'long',
  }, async () => {
    const world = new World({ shards: 1, seed: 3 })
    const { maps } = world.driver()
    await world.time.until(maps.set('m', 'a', text('0'), {}))
    for (let round = 0; round < 200; round++) {
      const engine = world.engines[0]
      const hostile = Uint8Array.from({ length: 1 + world.random.below(40) }, () => world.random.below(256))
      // Let half of the frames begin like replies to requests that are under way.
      if (round % 2 === 0) hostile.set([2, world.random.below(20), 0, 0, 0, round & 255].slice(0, hostile.length))
      const call = codeOf(maps.set('m', `${round}`, text('1'), {}))
      engine?.channels[0]?.send(hostile)
      expect(await world.time.until(call)).toBe('resolved')
    }
    const scanned = []
    const entries = maps.scan('m', { from: '', until: '' }, { reverse: false, limit: 1000 })
    const scan = async (): Promise<void> => {
      for await (const { key } of entries) scanned.push(key)
    }
    await world.time.until(scan())
    expect(scanned.length).toBe(201)
  })
})

describe('status', () => {
  test('`status` answers although the shards have no leader, and before the cluster has been created', async () => {
    const world = new World()
    world.epoch = 0
    expect(await world.time.until(world.driver().status({}))).toMatchObject({
      cluster: 'test',
      answeredBy: 'n1',
      level: 2,
      mendedPieces: 0,
    })
  })
})
