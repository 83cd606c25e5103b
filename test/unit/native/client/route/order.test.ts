import { expect, test } from 'vitest'
import { required } from '../../../../../src/base/assert.ts'
import { FIRST_POINT } from '../../../../../src/base/key/key-interval.ts'
import { rangedName } from '../../../../../src/base/key/ranged-name.ts'
import { placeOfLock } from '../../../../../src/native/format/command/lease.ts'
import { HashSharding } from '../../../../../src/native/format/sharding/hash.ts'
import { OPERATION } from '../../../../../src/native/format/wire/request.ts'
import { type Conduct, text, World } from '../world.ts'

/** Lets the engines treat the next commands like this, and answer all later ones. Returns the commands so far. */
function treat(world: World, ...conducts: Conduct[]): Uint8Array[] {
  const commands: Uint8Array[] = []
  world.conduct = (_, { operation, bytes }) =>
    operation === OPERATION.command ? (conducts[commands.push(bytes.slice()) - 1] ?? 'answer') : 'answer'
  return commands
}

async function connected() {
  const world = new World({ shards: 1, direct: true })
  const driver = world.driver()
  await world.time.until(driver.maps.set('m', 'a', text('0'), {}))
  const read = async (key = 'a') => (await world.time.until(driver.maps.get('m', key, {}))).value
  return { world, maps: driver.maps, transactions: driver.transactions, read }
}

/** A write with a signal is sent alone, and not in a bundle. */
const ALONE = { signal: new AbortController().signal }

test('writes that are sent again to a new leader take effect in the order of their calls', async () => {
  const world = new World({ nodes: 2, shards: 1, direct: true })
  const { maps } = world.driver()
  world.elect('n1')
  // Ids of requests lie in a table of 256 places, so the ids of the writes below begin again at the first place.
  for (let call = 0; call < 250; call++) await world.time.until(maps.get('m', 'a', {}))
  world.conduct = ({ node }) => (node === 'n1' ? 'ignore' : 'answer')
  const writes = Array.from({ length: 16 }, (_, at) => maps.set('m', 'a', text(`${at}`), {}))
  await world.time.settle()
  world.elect('n2')
  await world.time.until(Promise.all(writes))
  const found = await world.time.until(maps.get('m', 'a', {}))
  expect(found.value).toEqual(text('15'))
})

test('a write does not overtake an earlier one that waits for a connection', async () => {
  const world = new World({ shards: 1, direct: true })
  const { maps } = world.driver()
  await world.time.until(maps.set('m', 'a', text('0'), {}))
  const engine = required(world.engines[0], 'the engine')
  engine.crash()
  await world.time.advance(100)
  const writes = [maps.set('m', 'a', text('1'), {})]
  const accept = engine.accept.bind(engine)
  engine.accept = () => {
    // The connection is open then, but the node has not said yet who leads the shard.
    world.time.defer(() => writes.push(maps.set('m', 'a', text('2'), {})))
    return accept()
  }
  engine.isUp = true
  await world.time.until(required(writes[0], 'the first write'))
  await world.time.until(Promise.all(writes))
  const found = await world.time.until(maps.get('m', 'a', {}))
  expect([writes.length, found.value]).toEqual([2, text('2')])
})

test.each([1, 2, 3])(
  'a write does not overtake an earlier one that a former leader has yet to refuse (%d turns later)',
  async (turns) => {
    const world = new World({ nodes: 2, shards: 1, direct: true })
    const { maps } = world.driver()
    world.elect('n1')
    await world.time.until(maps.set('m', 'a', text('0'), {}))
    // The driver must know both nodes.
    world.elect('n2')
    await world.time.until(maps.set('m', 'a', text('0'), {}))
    world.elect('n1')
    await world.time.until(maps.set('m', 'a', text('0'), {}))
    // The leader changes, and the driver learns it only by a refusal.
    world.leaders = ['n2']
    const writes = [maps.set('m', 'a', text('1'), {})]
    const [former] = world.engines
    world.conduct = (engine) => {
      if (engine === former && writes.length === 1) {
        // Written while the refusal is on its way.
        writes.push(maps.set('m', 'a', text('2'), {}))
        const later = (left: number): void => {
          if (left === 0) writes.push(maps.set('m', 'a', text('3'), {}))
          else world.time.defer(() => later(left - 1))
        }
        later(turns)
      }
      return 'answer'
    }
    await world.time.until(required(writes[0], 'the first write'))
    await world.time.until(Promise.all(writes))
    const found = await world.time.until(maps.get('m', 'a', {}))
    expect([writes.length, found.value]).toEqual([3, text('3')])
  },
)

test.each(['not-leader', 'leader-lost'] as const)(
  'a shard takes no write before an earlier one that has got the reply %s',
  async (conduct) => {
    const { world, maps, read } = await connected()
    treat(world, conduct)
    const writes = ['1', '2', '3'].map((value) => maps.set('m', 'a', text(value), ALONE))
    const revisions = (await world.time.until(Promise.all(writes))).map(({ revision }) => revision)
    expect(revisions).toEqual(revisions.toSorted((a, b) => Number(a - b)))
    expect(await read()).toEqual(text('3'))
  },
)

test.each(['alone', 'bundled'])(
  'a write that is sent %s does not overtake a refused one of the other kind',
  async (last) => {
    const { world, maps, read } = await connected()
    const commands = treat(world, 'not-leader')
    const bundle = () => ['b', 'a'].map((key) => maps.set('m', key, text('bundled'), {}))
    const alone = () => [maps.set('m', 'a', text('alone'), ALONE)]
    await world.time.until(Promise.all(last === 'alone' ? [...bundle(), ...alone()] : [...alone(), ...bundle()]))
    expect([commands.length, await read()]).toEqual([4, text(last)])
  },
)

test('writes go on behind one that a node has refused for good', async () => {
  const { world, maps, read } = await connected()
  treat(world, 'refuse')
  const writes = ['1', '2', '3'].map((value) => maps.set('m', 'a', text(value), ALONE))
  const ends = await world.time.until(Promise.allSettled(writes))
  expect(ends.map(({ status }) => status)).toEqual(['rejected', 'fulfilled', 'fulfilled'])
  expect(await read()).toEqual(text('3'))
})

test.each([1, 3])('a late copy of %i writes with an unknown outcome undoes no later write', async (count) => {
  const { world, maps, read } = await connected()
  const commands = treat(world, 'ignore')
  const lost = Array.from({ length: count }, () => maps.set('m', 'a', text('lost'), { timeout: 100 }))
  await expect(world.time.until(Promise.all(lost))).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
  await world.time.until(maps.set('m', 'a', text('later'), {}))
  world.execute(0, required(commands[0], 'the lost command'))
  expect(await read()).toEqual(text('later'))
})

test('the cancellation of a write does not let its successor overtake an earlier write', async () => {
  const { world, maps, read } = await connected()
  const commands = treat(world, 'ignore', 'ignore', 'ignore')
  const first = maps.set('m', 'a', text('1'), ALONE)
  const second = maps.set('m', 'a', text('2'), { ...ALONE, timeout: 50 })
  const third = maps.set('m', 'a', text('3'), ALONE)
  await expect(world.time.until(second)).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
  await world.time.settle()
  world.execute(0, required(commands[2], 'the third write'))
  expect(await read()).toEqual(text('0'))
  world.elect('n1')
  await world.time.until(Promise.all([first, third]))
  expect(await read()).toEqual(text('3'))
})

test('a refused write holds up no write to another map', async () => {
  const { world, maps } = await connected()
  treat(world, 'ignore')
  void maps.set('m', 'a', text('1'), { timeout: 60_000 })
  await world.time.until(maps.set('other', 'a', text('2'), { timeout: 100 }))
  expect((await world.time.until(maps.get('other', 'a', {}))).value).toEqual(text('2'))
})

test('a burst of writes takes few commands, although every tenth one is refused', async () => {
  const { world, maps, read } = await connected()
  const commands = treat(world, ...Array.from({ length: 9000 }, (_, at) => (at % 10 === 0 ? 'refuse' : 'answer')))
  const writes = Array.from({ length: 300 }, (_, at) => maps.set('m', 'a', text(`${at}`), ALONE))
  const ends = await world.time.until(Promise.allSettled(writes))
  expect(await read()).toEqual(text(`${ends.findLastIndex(({ status }) => status === 'fulfilled')}`))
  expect(commands.length).toBeLessThan(4 * writes.length)
})

test('writes that wait behind one for a shard without a leader fail with NO_QUORUM, too', async () => {
  const { world, maps } = await connected()
  world.elect('')
  const writes: Promise<unknown>[] = []
  for (let at = 0; at < 5; at++) {
    writes.push(maps.set('m', 'a', text(`${at}`), { timeout: 2000 - 300 * (at % 2) }).catch(({ code }) => code))
    await world.time.advance(20)
  }
  expect(new Set(await world.time.until(Promise.all(writes)))).toEqual(new Set(['NO_QUORUM']))
})

test('a transaction does not overtake an earlier write to its key', async () => {
  const { world, maps, transactions, read } = await connected()
  treat(world, 'not-leader')
  const writes = ['1', '2'].map((value) => maps.set('m', 'a', text(value), ALONE))
  const place = { map: 'm', key: 'a' }
  writes.push(transactions.commit(place, [{ type: 'set', ...place, value: text('3') }], {}))
  await world.time.until(Promise.all(writes))
  expect(await read()).toEqual(text('3'))
})

test('a late copy of a transaction with an unknown outcome undoes no later write', async () => {
  const { world, maps, transactions, read } = await connected()
  const commands = treat(world, 'ignore')
  const place = { map: 'm', key: 'a' }
  const lost = transactions.commit(place, [{ type: 'set', ...place, value: text('lost') }], { timeout: 100 })
  await expect(world.time.until(lost)).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
  await world.time.until(maps.set('m', 'a', text('later'), {}))
  world.execute(0, required(commands[0], 'the lost command'))
  expect(await read()).toEqual(text('later'))
})

test('a fenced write keeps its place although the driver has not connected yet', async () => {
  const world = new World({ shards: 2, direct: true })
  const terms = { permits: 1, of: 1, ttl: 60_000, lockDelay: 0, wait: false, value: text('') }
  const { name, token } = await world.time.until(world.driver().locks.acquire('lock', terms))
  const fence = { name, token }
  const { maps } = world.driver()
  treat(world, 'not-leader')
  const [sharding, lock] = [new HashSharding(2), placeOfLock(fence.name)]
  const key = required(
    ['a', 'b', 'c', 'd', 'e'].find((each) => sharding.shardOf('m', each) !== sharding.shardOf(lock.map, lock.key)),
    'a key',
  )
  await world.time.until(Promise.all([maps.set('m', key, text('1'), { fence }), maps.set('m', key, text('2'), {})]))
  expect((await world.time.until(maps.get('m', key, {}))).value).toEqual(text('2'))
})

test('a transaction does not overtake a write that was called before the driver had connected', async () => {
  const world = new World({ shards: 1, direct: true })
  const { maps, transactions } = world.driver()
  treat(world, 'leader-lost', 'leader-lost')
  const place = { map: 'm', key: 'a' }
  const writes = ['1', '2'].map((value) => maps.set('m', 'a', text(value), ALONE))
  writes.push(transactions.commit(place, [{ type: 'set', ...place, value: text('3') }], {}))
  await world.time.until(Promise.all(writes))
  expect((await world.time.until(maps.get('m', 'a', {}))).value).toEqual(text('3'))
})

test('a late copy of the `clear` of a range map deletes no later write', async () => {
  const world = new World({ shards: 2, direct: true })
  const topology = world.topology.bind(world)
  // The second shard becomes the only range shard.
  world.topology = (self) => {
    const { shards, ...rest } = topology(self)
    const ranges = shards.slice(1).map((owner) => ({ ...owner, shard: 1, from: FIRST_POINT }))
    return { ...rest, shards: shards.slice(0, 1), ranges }
  }
  const { maps } = world.driver()
  const map = rangedName('m')
  await world.time.until(maps.set(map, 'a', text('0'), {}))
  const commands = treat(world, 'ignore')
  const cleared = required(maps.clear?.(map, { timeout: 100 }), 'the call')
  await expect(world.time.until(cleared)).rejects.toMatchObject({ code: 'OUTCOME_UNKNOWN' })
  await world.time.until(maps.set(map, 'a', text('later'), {}))
  world.execute(1, required(commands[0], 'the lost command'))
  expect((await world.time.until(maps.get(map, 'a', {}))).value).toEqual(text('later'))
})

test('a write that waits for a cancellation fails with the reason for which a node refuses that', async () => {
  const { world, maps, read } = await connected()
  treat(world, 'ignore', 'unsupported')
  const lost = maps.set('m', 'a', text('lost'), { timeout: 100 }).catch(() => maps.set('m', 'a', text('later'), {}))
  await expect(world.time.until(lost)).rejects.toMatchObject({ code: 'UNSUPPORTED' })
  await world.time.until(maps.set('m', 'a', text('last'), {}))
  expect(await read()).toEqual(text('last'))
})
