import { expect, test } from 'vitest'
import { required } from '../../../../../src/base/assert.ts'
import { text, World } from '../world.ts'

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
