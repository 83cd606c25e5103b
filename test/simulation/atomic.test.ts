import { expect, test } from 'vitest'
import { createTroupe } from '../../src/api/runtime/open-troupe.ts'
import { defineEntity, defineMap, defineQueue, fixedDelay, type Troupe } from '../../src/entry/index.ts'
import { Computer } from '../../src/testing/simulation/world/computer.ts'
import { sizeOf } from '../campaign.ts'
import { type Application, Scene } from './scene.ts'
import { strike } from './strike.ts'

const placement = 'shop'
const orders = defineQueue<string>('orders', { placement, lease: 2000, retry: fixedDelay(100), maxAttempts: 1000 })
const stock = defineMap<string>('stock', { placement })
const ledger = defineMap<string>('ledger', { placement })
const letters = defineQueue<string>('letters', { placement })
const reminders = defineQueue<string>('reminders', { placement })

/** The number of kills. */
const KILLS = sizeOf('atomic-handlers', 64)
const ENTITY_KILLS = sizeOf('atomic-handlers', 32)
/** The number of steps from a send until all its effects are done. */
const SPAN = 160
/** The number of steps from the call of an entity until all its effects are done. */
const ENTITY_SPAN = 60

/** Starts a worker whose handler makes several changes, all with its acknowledgement and with the name of the run. */
function work({ troupe }: Application, run: string): void {
  troupe.queue(orders).work(({ key }, context) => {
    context.set(stock, key, run)
    context.set(ledger, key, run)
    context.emit(letters, run, { key })
    context.emit(reminders, run, { key, delay: 3_600_000 })
    context.result(run, { retention: 3_600_000 })
  })
}

/** The visible state of an order: whether it is done, its result, and the runs whose changes are in each place. */
type Sight = readonly [isDone: boolean, result: unknown, ...places: (readonly unknown[])[]]

async function look(troupe: Troupe, key: string, id: string): Promise<Sight> {
  const sent = async (queue: typeof letters, state: 'waiting' | 'delayed'): Promise<readonly unknown[]> => {
    const found: unknown[] = []
    for await (const { value } of troupe.queue(queue).peek({ state, limit: 100 })) found.push(value)
    return found
  }
  const { state, result } = (await troupe.queue(orders).inspect(id)) ?? {}
  const [first, second] = [await troupe.map(stock).get(key), await troupe.map(ledger).get(key)]
  const values = [first?.value, second?.value].filter((value) => value !== undefined)
  return [state === 'done', result, values, await sent(letters, 'waiting'), await sent(reminders, 'delayed')]
}

const NOTHING: Sight = [false, undefined, [], [], []]
const allOf = (run: unknown): Sight => [true, run, [run, run], [run], [run]]

class Shop {
  readonly scene: Scene
  readonly client: Application
  #worker: Application
  #runs = 0

  constructor(scene: Scene) {
    this.scene = scene
    this.client = scene.application()
    this.#worker = this.#hire()
  }

  #hire(): Application {
    const worker = this.scene.application()
    work(worker, `run-${++this.#runs}`)
    return worker
  }

  /**
   * Sends an order, and kills at a random step after that. Returns the state of the order when the nodes have restarted
   * and the worker has not, and its state at the end.
   */
  async killAt(point: number, key: string): Promise<readonly [seen: Sight, last: Sight]> {
    const { scene, client } = this
    const { cluster, random } = scene
    const sent = client.troupe.queue(orders).send('buy', { key, timeout: 30_000 })
    await strike(scene, { point, steps: 1 + random.below(SPAN), program: this.#worker.computer })
    cluster.abandon(this.#worker.computer)
    await scene.pass(random.below(300))
    for (const node of cluster.nodes) cluster.restart(node)
    const { id } = await scene.settled(sent)
    await scene.pass(500)
    const seen = await scene.settled(look(client.troupe, key, id))
    this.#worker = this.#hire()
    await scene.settled(client.troupe.queue(orders).result(id, { timeout: 60_000 }))
    const last = await scene.settled(look(client.troupe, key, id))
    for (const queue of [letters, reminders]) await scene.settled(client.troupe.queue(queue).purge('all'))
    return [seen, last]
  }
}

test('a handler makes all its changes or none, whatever is killed at any step', async () => {
  const scene = await Scene.begin({ seed: 1, logBytes: 256 * 1024 })
  const shop = new Shop(scene)
  const ends = { all: 0, none: 0 }
  for (let point = 0; point < KILLS; point++) {
    const [seen, last] = await shop.killAt(point, `order-${point}`)
    const [isDone, run] = seen
    expect(seen).toEqual(isDone ? allOf(run) : NOTHING)
    expect(last).toEqual(allOf(isDone ? run : last[1]))
    ends[isDone ? 'all' : 'none']++
  }
  scene.close()
  expect(Math.min(ends.all, ends.none)).toBeGreaterThan(KILLS / 5)
})

const cart = defineEntity('cart', {
  placement,
  state: () => ({ items: [] as string[] }),
  handlers: {
    buy: (self, item: string) => {
      self.state.items.push(item)
      self.set(stock, self.id, item)
      self.emit(letters, item, { key: self.id })
      self.setTimer('remind', { delay: 3_600_000 })
      return item
    },
    remind: () => {},
  },
  queries: { items: (self) => self.state.items },
})

function run({ cluster }: Scene): Computer {
  const computer = new Computer(cluster.queue, 'program')
  const ports = { clock: computer, scheduler: computer, random: cluster.fork() }
  createTroupe({ driver: cluster.connect(computer, cluster.nodes), ...ports, entities: [cart] })
  return computer
}

test('a handler of an entity changes its state, maps, queues and timers together or not at all, whatever is killed at any step', async () => {
  const scene = await Scene.begin({ seed: 2, logBytes: 256 * 1024 })
  const { cluster, random } = scene
  const { troupe, computer } = scene.application()
  const { maps } = cluster.connect(computer, cluster.nodes)
  /** The number of places in which the call has left something: the entity, the map, the queue and the timers. */
  const look = async (id: string): Promise<readonly number[]> => {
    const stored = await maps.get(cart.map, id, {})
    const written = await troupe.map(stock).get(id)
    const [{ waiting }, { delayed }] = await Promise.all([
      troupe.queue(letters).stats(),
      troupe.queue(cart.timers).stats(),
    ])
    return [stored.value === undefined ? 0 : 1, written === undefined ? 0 : 1, waiting, delayed]
  }
  const ends = { all: 0, none: 0 }
  let program = run(scene)
  await scene.pass(3000)
  for (let point = 0; point < ENTITY_KILLS; point++) {
    const id = `cart-${point}`
    const bought = troupe.entity(cart, id).with({ timeout: 60_000 }).buy('book')
    await strike(scene, { point, steps: 1 + random.below(ENTITY_SPAN), program })
    cluster.abandon(program)
    await scene.pass(random.below(300))
    for (const node of cluster.nodes) cluster.restart(node)
    await scene.pass(1500)
    const seen = await scene.settled(look(id))
    const isDone = seen[0] === 1
    expect(seen).toEqual(isDone ? [1, 1, 1, 1] : [0, 0, 0, 0])
    ends[isDone ? 'all' : 'none']++

    program = run(scene)
    expect(await scene.settled(bought)).toBe('book')
    expect(await scene.settled(look(id))).toEqual([1, 1, 1, 1])
    expect(await scene.settled(troupe.entity(cart, id).items())).toEqual(['book'])
    await scene.settled(troupe.entities(cart).delete(id))
    // A deletion leaves a message in the queue of timers, which removes the record later.
    await scene.pass(100)
    await scene.settled(troupe.queue(cart.timers).purge('all'))
    await scene.settled(troupe.queue(letters).purge('all'))
  }
  scene.close()
  expect(Math.min(ends.all, ends.none)).toBeGreaterThan(ENTITY_KILLS / 5)
})
