import { afterEach, describe, expect, test } from 'vitest'
import { createTroupe } from '../../src/api/runtime/open-troupe.ts'
import { required } from '../../src/base/assert.ts'
import { crc32 } from '../../src/base/binary/crc.ts'
import { isTroupeError } from '../../src/base/error.ts'
import type { GroupId, NodeId } from '../../src/base/identity.ts'
import { lostValue } from '../../src/base/value/lost-value.ts'
import {
  defineEntity,
  defineMap,
  defineQueue,
  defineTopic,
  defineWorkflow,
  fixedDelay,
  type MapDefinition,
  type Troupe,
} from '../../src/entry/index.ts'
import { checkBackup } from '../../src/native/client/backup/check.ts'
import type { Group } from '../../src/native/engine/cluster/group/group.ts'
import { examineDirectory, giveUpDamage } from '../../src/native/engine/cluster/rescue/repair-directory.ts'
import type { VirtualDisk } from '../../src/testing/simulation/world/disk.ts'
import { backUp, operator, reading } from './backup-scene.ts'
import { Scene, type SceneOptions } from './scene.ts'

const NODE = 'n1' as NodeId
const texts = defineMap<string>('texts')
const counts = defineMap<number>('counts')
const jobs = defineQueue<string>('jobs', { maxAttempts: 2, retry: fixedDelay(100) })
const news = defineTopic<string>('news', { partitions: 1 })
const LOST = "the key 'k7' of the map 'texts'"
let scene: Scene
let troupe: Troupe
let model: Map<string, unknown>

afterEach(() => scene.close())

const failure = (name: string) => ({ code: 'DATA_DAMAGED', message: expect.stringContaining(name) })
const numbers = (length: number): number[] => [...Array(length).keys()]

function groupOf(node = NODE, id = 1): Group {
  return required(scene.cluster.roster.site(node).running?.node.groups.get(id as GroupId), 'a running replica')
}

function evict(withKeys = true, id = 1): void {
  for (let turn = 0; turn < 4; turn++) groupOf(NODE, id).machine.evict(Number.POSITIVE_INFINITY, withKeys)
}

/** Writes until the node takes a snapshot. */
async function snapshot(map: MapDefinition<string> = defineMap('hot')): Promise<void> {
  await scene.settled(Promise.all(numbers(400).map(() => troupe.map(map).set('hot', 'x'.repeat(1000)))))
  await scene.pass(3000)
}

async function begin(seed = 5, options: SceneOptions = {}): Promise<void> {
  scene = await Scene.begin({ nodes: 1, logBytes: 64 * 1024, seed, ...options })
  // This tells the checks of the simulation that damage is no bug.
  scene.cluster.roster.site(NODE).isRestored = true
  troupe = scene.application().troupe
  const entries = numbers(120).map((at) => [`k${at}`, `<${at}>`.padEnd(1000, '.')] as const)
  model = new Map(entries)
  await scene.settled(troupe.map(texts).setMany(entries))
}

/** Leaves the only copy of all values in cold blocks. */
async function cool(withKeys = true): Promise<void> {
  evict(withKeys)
  await snapshot()
}

/** Flips a bit in so many bytes from the beginning of a text on, in each file with this prefix. */
function flip(prefix: string, text: string, length = 1): (disk: VirtualDisk) => void {
  return (disk) => {
    const places = disk
      .list()
      .filter((name) => name.startsWith(prefix))
      .map((name) => ({ name, at: Buffer.from(disk.open(name).read(0, Number.POSITIVE_INFINITY)).indexOf(text) }))
      .filter(({ at }) => at >= 0)
    expect(places).not.toEqual([])
    for (const { name, at } of places) for (const more of numbers(length)) disk.flip(name, at + more)
  }
}

async function whileRunning(change: (disk: VirtualDisk) => void): Promise<void> {
  scene.cluster.storageOf(NODE).whileRunning(change)
}

async function whileStopped(change: (disk: VirtualDisk) => unknown = () => {}): Promise<void> {
  await scene.pass(1500)
  scene.cluster.crash(NODE)
  await scene.cluster.storageOf(NODE).whileStopped(async (disk) => change(disk))
  scene.cluster.damageDisk(NODE, () => false)
  scene.cluster.restart(NODE)
  await scene.pass(4000)
}

/** Stops the node, damages it, and accepts the loss. Returns what `repair` has listed. */
async function repair(damage: (disk: VirtualDisk) => void = () => {}): Promise<readonly string[]> {
  const listed: string[] = []
  await whileStopped(async (disk) => {
    damage(disk)
    const content = () => disk.list().map((name) => [name, crc32(disk.open(name).read(0, Number.POSITIVE_INFINITY))])
    const before = content()
    const { lost } = await examineDirectory({ disk, salt: 1 })
    expect(lost).not.toEqual([])
    expect(content()).toEqual(before)
    listed.push(...lost.flatMap(({ names }) => names ?? 'entries'))
    await giveUpDamage({ disk, salt: 2 })
    expect((await examineDirectory({ disk, salt: 3 })).lost).toEqual([])
  })
  return listed
}

/** Expects each key of the model with its value, or failing by name. Returns those that fail. */
async function failingKeys(map: MapDefinition<unknown> = texts): Promise<readonly string[]> {
  const [found, failing] = [new Map<string, unknown>(), [] as string[]]
  const scan = async (): Promise<void> => {
    for await (const entry of troupe.map(map).scan()) {
      try {
        found.set(entry.key, entry.value)
      } catch (error) {
        if (!isTroupeError(error, 'DATA_DAMAGED') || !error.message.includes(`'${entry.key}'`)) throw error
        failing.push(entry.key)
        found.set(entry.key, model.get(entry.key))
      }
    }
  }
  await scene.settled(scan())
  expect(found).toEqual(model)
  return failing
}

async function worked(): Promise<readonly string[]> {
  const received: string[] = []
  troupe.queue(jobs).work(({ value }) => void received.push(value))
  await scene.pass(20_000)
  return received
}

/** Sends and publishes small messages. Returns the check that all of them arrive in order. */
async function sendMessages(): Promise<() => Promise<void>> {
  const values = numbers(300).map((at) => `[${at}]`.padEnd(100, '.'))
  await scene.settled(Promise.all(values.map((value) => troupe.queue(jobs).send(`job${value}`))))
  await scene.settled(Promise.all(values.map((value) => troupe.topic(news).publish(`news${value}`))))
  return async () => {
    const records = await scene.settled(troupe.topic(news).peek({ partition: 0, from: 0n, limit: 1000 }))
    expect(records.map(({ value }) => value)).toEqual(values.map((value) => `news${value}`))
    expect(await worked()).toEqual(values.map((value) => `job${value}`))
  }
}

describe.each([
  ['runs', whileRunning],
  ['is stopped', whileStopped],
])('if the disk of a single node fails while it %s', (_, damage) => {
  test.each(['<7>', 'k7\x01'])(
    'a flipped bit at %j costs one key, which fails by name until `repair` deletes it',
    async (text) => {
      await begin()
      await cool()
      await damage(flip('blocks-', text))
      await expect(scene.settled(troupe.map(texts).get('k7'))).rejects.toMatchObject(failure(LOST))
      expect(await failingKeys()).toEqual(['k7'])
      await whileStopped()
      expect(await failingKeys()).toEqual(['k7'])
      expect(await repair()).toEqual([LOST])
      model.delete('k7')
      expect(await failingKeys()).toEqual([])
    },
  )

  test('a write or a delete heals a lost key, and a write that expects no key does not', async () => {
    await begin()
    await cool()
    for (const text of ['<7>', '<50>']) await damage(flip('blocks-', text))
    const map = troupe.map(texts)
    await expect(scene.settled(map.set('k7', '', { ifRevision: 0n }))).rejects.toMatchObject({ code: 'CONFLICT' })
    await expect(scene.settled(map.update('k7', () => ''))).rejects.toMatchObject(failure(LOST))
    await scene.settled(Promise.all([map.set('k7', 'new'), map.delete('k50')]))
    model.set('k7', 'new').delete('k50')
    await whileStopped()
    expect(await failingKeys()).toEqual([])
  })

  test('a backup names the lost key and message, and restores all else', async () => {
    await begin()
    const [lost, whole] = ['lost'.repeat(400), 'whole'.repeat(400)]
    const { id } = await scene.settled(troupe.queue(jobs).send(lost))
    await scene.settled(troupe.queue(jobs).send(whole))
    await cool()
    await damage(flip('blocks-', '<7>'))
    await damage(flip('pieces-', 'lostlost'))
    const backup = reading(await backUp(scene))
    expect((await checkBackup(backup)).lost).toEqual([LOST, `the message ${id} of the queue 'jobs'`])
    scene.close()
    scene = await Scene.begin()
    await scene.settled(operator(scene).driver.backups.restore(backup, {}))
    troupe = scene.application().troupe
    expect(await failingKeys()).toEqual(['k7'])
    expect(await worked()).toEqual([whole])
  })

  test('a damaged large message dies without blocking its key, and `repair` names and removes it', async () => {
    await begin()
    const { id } = await scene.settled(troupe.queue(jobs).send('lost'.repeat(400), { key: 'a' }))
    await scene.settled(troupe.queue(jobs).send('next', { key: 'a' }))
    await snapshot()
    await damage(flip('pieces-', 'lostlost'))
    expect(await worked()).toEqual(['next'])
    expect(await scene.settled(troupe.queue(jobs).stats())).toMatchObject({ dead: 1 })
    expect(await repair()).toEqual([`the message ${id} of the queue 'jobs'`])
    expect(await scene.settled(troupe.queue(jobs).stats())).toMatchObject({ dead: 0 })
  })

  test.each(['<7>', 'job[7]', 'news[7]', 'TRPS'])(
    'the parity of a snapshot restores the page with %s',
    async (text) => {
      await begin()
      const check = await sendMessages()
      await snapshot()
      await damage(flip('snapshot-1-', text, 20))
      await whileStopped()
      expect(scene.events).toContainEqual(expect.objectContaining({ type: 'page-restored' }))
      expect(await failingKeys()).toEqual([])
      await check()
    },
  )
})

test.each(['<7>', 'job[7]', 'news[7]'])(
  'a single node loads a shard again if the cold copy of %s is damaged, and loses nothing',
  async (text) => {
    await begin()
    await snapshot()
    const check = await sendMessages()
    await scene.pass(10_000)
    evict()
    await whileRunning(flip('blocks-', text))
    expect(await failingKeys()).toEqual([])
    await check()
    expect(scene.events.filter(({ type }) => type === 'damaged')).toHaveLength(1)
    expect(scene.cluster.coverage.counts()['disk-failed']).toBe(0)
    await whileStopped()
    expect(await failingKeys()).toEqual([])
  },
)

test('the daily check finds a lost value that nobody reads, and the shard goes on', async () => {
  await begin()
  await cool()
  await whileStopped(flip('blocks-', '<7>'))
  await scene.pass(70_000)
  expect(scene.events.filter(({ type }) => type === 'evacuated')).toHaveLength(1)
  expect(await failingKeys()).toEqual(['k7'])
})

test.each(['range', 'hash-range'] as const)(
  'a lost key of a map with the sharding %s has the name that its program knows',
  async (sharding) => {
    await begin()
    const ranged = defineMap<string>('ranged', { sharding })
    await scene.settled(troupe.map(ranged).set('ann', 'ranged'.repeat(500)))
    evict(true, 2)
    await snapshot(ranged)
    await whileStopped(flip('blocks-', 'rangedranged'))
    const name = "the key 'ann' of the map 'ranged'"
    expect((await checkBackup(reading(await backUp(scene)))).lost).toEqual([name])
    expect(await repair()).toEqual([name])
  },
)

test('a lost counter never begins again, and a transaction that has read it before the damage stays whole', async () => {
  await begin()
  await scene.settled(
    troupe.map(counts).setMany([
      ['visits', 5],
      ['likes', 5],
    ]),
  )
  await cool()
  for (const key of ['visits', 'likes']) await scene.settled(troupe.map(counts).increment(key))
  await scene.settled(troupe.transaction(async (tx) => tx.set(texts, 'k1', `${await tx.get(counts, 'visits')}`)))
  model.set('k1', '6')
  await whileStopped(flip('blocks-', 'visits'))
  await expect(scene.settled(troupe.map(counts).increment('visits'))).rejects.toMatchObject(failure("'visits'"))
  await expect(scene.settled(troupe.map(counts).get('likes'))).rejects.toMatchObject(failure("'likes'"))
  expect(await failingKeys()).toEqual([])
})

test('a shard that cannot repeat a bounded increment of a lost counter waits for `repair`, instead of guessing', async () => {
  await begin()
  await scene.settled(troupe.map(counts).set('stock', 0))
  await cool()
  const take = (): Promise<unknown> => scene.settled(troupe.map(counts).increment('stock', -1, { min: 0 }))
  await expect(take()).rejects.toMatchObject({ code: 'CONFLICT' })
  await whileStopped(flip('blocks-', 'stock'))
  await expect(take()).rejects.toMatchObject(failure('troupe repair'))
  expect(await repair()).toEqual(["the key 'stock' of the map 'counts'"])
  expect(await failingKeys()).toEqual([])
})

test('an entity that writes only its changes learns that its stored state is lost', async () => {
  const book = defineEntity('book', {
    state: () => ({ text: 'page'.repeat(20_000), reads: 0 }),
    handlers: { read: (self) => ++self.state.reads },
  })
  await begin()
  const { driver, computer } = operator(scene)
  troupe = createTroupe({
    driver,
    clock: computer,
    scheduler: computer,
    random: scene.cluster.fork(),
    entities: [book],
  })
  const read = (): Promise<number> => scene.settled(troupe.entity(book, 'one').read())
  await read()
  await cool()
  // This frees the copy of the last value that was read.
  evict()
  await whileRunning(flip('blocks-', 'pagepage'))
  await read()
  await expect(read()).rejects.toMatchObject({ code: 'CONFLICT' })
  await expect(read()).rejects.toMatchObject(failure("the key 'one'"))
})

test('a lost part of a run fails by name, and a list of runs shows the loss', async () => {
  const order = defineWorkflow('order', async (run) => {
    await run.step('long', () => 'x'.repeat(10_000))
    await run.signal('paid')
  })
  await begin()
  const { driver, computer } = operator(scene)
  troupe = createTroupe({
    driver,
    clock: computer,
    scheduler: computer,
    random: scene.cluster.fork(),
    workflows: [order],
  })
  const run = await scene.settled(troupe.workflow(order).start(undefined, { id: 'one' }))
  await scene.pass(3000)
  const lose = async (part: string): Promise<void> => {
    const map = `troupe/workflow/${part}@troupe/workflow`
    for await (const { key } of driver.maps.scan(map, { from: '', until: '' }, { reverse: false, limit: 1 }))
      await driver.maps.set(map, key, lostValue(`the ${part}`), {})
  }
  await scene.settled(lose('index'))
  const { value: listed } = await scene.settled(troupe.workflows.list()[Symbol.asyncIterator]().next())
  expect.soft(listed).toMatchObject({ id: 'one', changedAt: listed.startedAt, error: failure('the index') })
  for (const part of ['page', 'run/order']) {
    await scene.settled(lose(part))
    await expect.soft(scene.settled(run.history())).rejects.toMatchObject(failure(`the ${part}`))
  }
})

test('the list of maps outlasts a lost entry of the catalogue', async () => {
  await begin()
  await scene.settled(operator(scene).driver.maps.set('troupe/catalogue', 'defined texts', lostValue('an entry'), {}))
  expect((await scene.settled(troupe.cluster.maps())).map(({ name }) => name)).toEqual(['texts'])
})

test('a single node replaces a damaged manifest by its copy, which it keeps only while it is alone', async () => {
  await begin()
  for (const file of ['charter', 'charter.copy', 'charter']) {
    await whileStopped((disk) => numbers(40).map((at) => disk.flip(file, at)))
    expect(await failingKeys()).toEqual([])
  }
  scene.cluster.roster.add()
  await scene.pass(5000)
  expect(scene.cluster.storageOf(NODE).files).not.toContain('charter.copy')
})

test('`repair` gives up only the keys of a missing cold file, and keeps later writes and payloads', async () => {
  await begin()
  await cool(false)
  await scene.settled(troupe.map(texts).set('k7', 'later'))
  await scene.settled(troupe.queue(jobs).send('late'.repeat(400)))
  const listed = await repair((disk) => {
    for (const name of disk.list()) if (/^(blocks-[01]$|pieces-)/.test(name)) disk.remove(name)
  })
  for (const name of listed) model.delete(/^the key '(\w+)'/.exec(name)?.[1] ?? '')
  model.set('k7', 'later')
  expect(model.size).toBeGreaterThan(100)
  expect(await failingKeys()).toEqual([])
  expect(await worked()).toEqual(['late'.repeat(400)])
})

test('a key whose own bytes are lost stops its shard, until `repair` has given up only that key', async () => {
  await begin()
  await cool()
  await scene.settled(troupe.map(texts).update('k50', () => 'later'))
  await whileStopped((disk) => {
    for (const key of ['k7\x01', 'k50\x01']) flip('blocks-', key, 2)(disk)
  })
  await expect(scene.settled(troupe.map(texts).get('k7'))).rejects.toMatchObject(failure('troupe repair'))
  expect(await repair()).toEqual(["an unreadable key of the map 'texts', just before 'k70'"])
  model.set('k50', 'later').delete('k7')
  expect(await failingKeys()).toEqual([])
})

test.each([
  ['log-', 'in the log'],
  ['charter', 'n1'],
  ['snapshot-1-', '<7>'],
])('`repair` corrects a flipped bit in %s, and loses nothing', async (prefix, text) => {
  await begin()
  await snapshot()
  for (const [key, value] of [
    ['k1', 'in the log'],
    ['k2', 'after it'],
  ] as const) {
    await scene.settled(troupe.map(texts).set(key, value))
    model.set(key, value)
  }
  expect(await repair(flip(prefix, text))).toEqual([])
  expect(await failingKeys()).toEqual([])
})

test('`repair` corrects flipped bits in several blocks of a snapshot, which its parity cannot', async () => {
  await begin()
  await snapshot()
  expect(await repair((disk) => ['<1>', '<99>'].map((text) => flip('snapshot-1-', text)(disk)))).toEqual([])
  expect(await failingKeys()).toEqual([])
})

test.each(['before', 'during'])(
  'nodes that join get the same lost key, if the first one finds the damage %s their arrival',
  async (when) => {
    await begin()
    await cool()
    await whileRunning(flip('blocks-', '<7>'))
    if (when === 'before') await failingKeys()
    const joined = [scene.cluster.roster.add(), scene.cluster.roster.add()]
    await scene.pass(40_000)
    for (const node of joined) expect(groupOf(node).machine.digest()).toBe(groupOf().machine.digest())
    scene.cluster.crash(NODE)
    troupe = scene.application(joined).troupe
    expect(await failingKeys()).toEqual(['k7'])
  },
)

test.each(numbers(6))(
  'no key is ever old or absent under random writes, flipped bits and restarts, with seed %i',
  async (seed) => {
    await begin(seed)
    const { random } = scene
    const write = (): Promise<unknown> => {
      const [key, value] = [`k${random.below(600)}`, `${scene.now}`.padEnd([10, 300, 3000][random.below(3)] ?? 0)]
      const isDeleted = random.below(4) === 0
      if (isDeleted) model.delete(key)
      else model.set(key, value)
      return isDeleted ? troupe.map(texts).delete(key) : troupe.map(texts).set(key, value)
    }
    const decay = (disk: VirtualDisk): void => {
      for (const [name, size] of disk.sizes)
        if (name.startsWith('blocks-') && size > 0) disk.flip(name, random.below(size))
    }
    for (const round of numbers(8)) {
      await cool(round % 2 === 0)
      await scene.settled(Promise.all(numbers(10).map(write)))
      await (random.below(2) === 0 ? whileRunning : whileStopped)(decay)
      const writes = Promise.all(numbers(200).map(write))
      await backUp(scene)
      await scene.settled(writes)
      await failingKeys()
    }
    const failing = await failingKeys()
    const listed = (await repair()).filter((name) => name.endsWith("'texts'"))
    expect(listed).toEqual(failing.map((key) => `the key '${key}' of the map 'texts'`))
    for (const key of failing) model.delete(key)
    expect(await failingKeys()).toEqual([])
  },
)
