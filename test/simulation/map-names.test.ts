/** Runs the commands that name a sharded map, or change its shards, on a simulated cluster. */

import { afterEach, beforeEach, expect, test } from 'vitest'
import { defineMap, type Troupe, TroupeError } from '../../src/entry/index.ts'
import { FakeTerminal } from '../unit/tool/cli/fake-terminal.ts'
import { Scene } from './scene.ts'

const events = defineMap<number>('events', { sharding: 'range' })
let scene: Scene
let troupe: Troupe
let terminal: FakeTerminal

beforeEach(async () => {
  scene = await Scene.begin({ shards: 4 })
  troupe = scene.application().troupe
  terminal = new FakeTerminal()
  terminal.replaced = {
    map: troupe.map.bind(troupe),
    ...troupe.cluster,
  }
  await scene.settled(troupe.map(events).set('a', 1))
})
afterEach(() => scene.close())

async function printed(line: string): Promise<string> {
  expect([await scene.settled(terminal.run(line)), terminal.errors]).toEqual([0, []])
  return terminal.out.join('\n')
}

async function refusal(line: string): Promise<string> {
  expect(await scene.settled(terminal.run(line))).not.toBe(0)
  return terminal.errors.join('\n')
}

test.each(['export map MAP', 'map scan MAP', 'map get MAP a --json', 'where a --map MAP'])(
  '`troupe %s` accepts the short name of a sharded map',
  async (line) => {
    expect(await printed(line.replace('MAP', 'events'))).toBe(await printed(line.replace('MAP', 'events@+range')))
  },
)

test.each([
  ['map set events b 2', [{ name: 'events@+range', keys: 2 }]],
  ['import map events', [{ name: 'events@+range', keys: 2 }]],
  ['map delete events a', []],
])('`troupe %s` changes the sharded map that has this short name', async (line, maps) => {
  terminal.stdin = '{"key":"b","value":2}\n'
  await printed(line)
  expect(await scene.settled(troupe.cluster.maps())).toMatchObject(maps)
})

test.each([{ consistency: 'eventual', merge: 'last-writer-wins' }, { consensus: 'paxos' }, { placement: 'shop' }])(
  'commands find a map with %j by its plain name',
  async (options) => {
    await scene.settled(troupe.map(defineMap('carts', options as object)).set('a', 'old'))
    await scene.pass(1000)
    await printed('map set carts a new')
    await scene.pass(1000)
    expect(await printed('export map carts')).toBe('{"key":"a","value":"new"}')
    expect(await scene.settled(troupe.cluster.maps())).toHaveLength(2)
  },
)

test('a second `troupe map clear` does not clear the map that is left with this name', async () => {
  await printed('map set events@+hash b 2')
  expect(await scene.settled(terminal.run('map clear events --yes'))).toBe(0)
  await scene.pass(500)
  expect(await refusal('map clear events --yes')).toContain('write events@+range if you mean that map')
  expect(await printed('map clear events@+range --yes')).toBe('deleted 1 keys')
  await scene.pass(500)
  expect(await scene.settled(terminal.run('map clear events --yes'))).toBe(0)
  expect(terminal.out).toEqual(['deleted 0 keys'])
  expect(terminal.errors).toEqual(["troupe: the map 'events' has no keys; run 'troupe maps' to list them"])
})

test('a command refuses the short name of two sharded maps, and a misspelt sharding', async () => {
  await scene.settled(troupe.map(defineMap('events', { sharding: 'hash-range' })).set('a', 1))
  expect(await refusal('map scan events')).toContain('events@+hash-range or events@+range')
  expect(await refusal('where a --map events@+Range')).toContain("did you mean '+range'?")
})

test('`@+hash` creates a map beside a sharded one, and the short name then means the new map', async () => {
  await printed('map set events@+hash b 2')
  expect(await scene.settled(terminal.run('map scan events'))).toBe(0)
  expect([terminal.out, terminal.errors]).toEqual([['b\t2'], [expect.stringContaining('write events@+range')]])
})

test('while the cluster cannot list its maps, a short name means the plain map, and a note says so', async () => {
  terminal.replaced.maps = () => Promise.reject(new TroupeError('NO_QUORUM', 'a shard has no leader'))
  expect(await scene.settled(terminal.run('map set users ann 1'))).toBe(0)
  expect(terminal.errors).toEqual([
    'troupe: cannot list the maps (NO_QUORUM), so users means the plain map of this name',
  ])
  await scene.pass(1000)
  expect(await printed('map get users ann')).toBe('1')
})

test.each(['hash', 'range'] as const)(
  '`troupe where` finds the shard of a key in a namespace, also by the full name of its map: %s',
  async (sharding) => {
    const { name } = defineMap('orders', { sharding })
    const orders = { ...events, name: `shop~${name}` }
    if (sharding === 'range') await scene.settled(troupe.cluster.split(orders, 'c'))
    for (const key of 'abcdef') {
      const { shard } = (await scene.settled(troupe.map(orders).set(key, 1))).receipt
      for (const flags of [`${name} --namespace shop`, `shop~${name} --namespace *`])
        expect(JSON.parse(await printed(`where ${key} --json --map ${flags}`))).toMatchObject({ shard })
    }
  },
)

test.each([
  ['split m --map events', { map: 'events@+range', key: 'm', isChanged: true }],
  ['merge m --map events', { map: 'events@+range', key: 'm', isChanged: false }],
  ['resize visits --shards 2', { map: 'visits@+hash-range', shards: 2 }],
  ['place acme --on n2', { tenant: 'acme', node: 'n2' }],
  ['place acme --anywhere', { tenant: 'acme', node: null }],
])('`troupe %s --json` prints one JSON document', async (line, document) => {
  expect(await scene.settled(terminal.run(`${line} --json`))).toBe(0)
  expect(JSON.parse(terminal.out.join('\n'))).toEqual(document)
})

test('`troupe split` and `troupe merge` say whether they have changed a shard', async () => {
  expect(await printed('split m --map events')).toBe('a new shard has the keys of events@+range from m on')
  expect(await printed('split m --map events')).toBe('a shard of events@+range begins at m already')
  expect(await printed('merge M --map events')).toContain('nothing was merged')
  expect(await printed('merge m --map events')).toContain('merged the shard')
})

test('`troupe split` says that it cuts a directory where the tenant of the key begins', async () => {
  await scene.settled(troupe.map(defineMap('carts', { sharding: 'directory' })).set('acme/a', 1))
  expect(await printed('split acme/m --map carts')).toBe('a new shard has the keys of carts@+directory from acme/ on')
  expect(await printed('merge acme/z --map carts@+directory')).toContain('that began at acme/ ')
})

test.each(['split', 'merge', 'resize'])('the help of `troupe %s` says that it waits without a limit', async (name) => {
  expect(await printed(`${name} --help`)).toMatch(/--timeout .*default: no limit/)
})

test('`troupe split` names the right command for a map that is sharded by ranges of hashes', async () => {
  await scene.settled(troupe.map(defineMap('visits', { sharding: 'hash-range' })).set('a', 1))
  for (const map of ['visits', 'visits@+hash-range'])
    expect(await refusal(`split m --map ${map}`)).toContain("'troupe resize visits'")
})

test('the errors of a move have no advice about the HTTP API or about revisions', async () => {
  expect(await refusal('place acme --on N1')).toMatch(/NOT_FOUND.*\n {2}See 'troupe place --help'\.$/)
  await scene.settled(troupe.cluster.changeMoves({ action: 'pause' }))
  expect(await refusal('split m --map events')).toMatch(/CONFLICT.*\n {2}See 'troupe split --help'\.$/)
  expect(await refusal(`split ${'x'.repeat(4097)} --map events`)).toMatch(/TOO_LARGE.*\n {2}See 'troupe split/)
})

test.each(['events', undefined, {}])('`split` and `merge` refuse %j instead of a definition', async (map) => {
  const error = { code: 'INVALID_ARGUMENT', message: expect.stringContaining('`map` must be') }
  await expect(troupe.cluster.split(map as never, 'm')).rejects.toMatchObject(error)
  await expect(troupe.cluster.merge(map as never, 'm')).rejects.toMatchObject(error)
})

test('the error for an empty tenant names the tenant', async () => {
  await expect(troupe.cluster.placeTenant('', { on: 'n1' })).rejects.toThrow('`tenant` must be')
  await expect(troupe.tenantTransaction('', () => 1)).rejects.toThrow('`tenant` must be')
})

test('a command writes an eventually consistent map on a lone node that has no replica of the catalogue', async () => {
  scene.close()
  scene = await Scene.begin({ nodes: 4, shards: 1 })
  const { groups } = await scene.settled(scene.application().troupe.cluster.status())
  const voters = groups.find(({ shard }) => shard === 0)?.replicas
  const lone = scene.cluster.nodes.filter((node) => voters?.includes(node) === false)
  expect(lone).toHaveLength(1)
  const application = scene.application(lone)
  terminal.replaced = { map: application.troupe.map.bind(application.troupe), ...application.troupe.cluster }
  scene.split(lone)
  expect(await scene.settled(terminal.run('map set carts a 1 --kind eventual'))).not.toBe(0)
  await printed('map set carts a 1 --kind eventual --ttl never')
  expect(await printed('map get carts a --kind eventual')).toBe('1')
})

test('a write needs --ttl while the shard of the catalogue does not answer', { tags: 'long' }, async () => {
  scene.close()
  scene = await Scene.begin({ nodes: 7, shards: 7 })
  troupe = scene.application().troupe
  const shardOf = async (map: string, key: string): Promise<number | undefined> =>
    (await scene.settled(troupe.map(defineMap(map)).delete(key))).receipt.shard
  const { groups } = await scene.settled(troupe.cluster.status())
  const nodesOf = (wanted?: number) => groups.find(({ shard }) => shard === wanted)?.replicas ?? []
  const lost = nodesOf(await shardOf('troupe/catalogue', 'defined users'))
  let key = 0
  while (nodesOf(await shardOf('users', `${key}`)).filter((node) => lost.includes(node)).length > 1) key++
  troupe = scene.application(scene.cluster.nodes.filter((node) => !lost.includes(node))).troupe
  terminal.replaced = { map: troupe.map.bind(troupe), ...troupe.cluster }
  for (const node of scene.cluster.nodes) if (lost.includes(node)) scene.cluster.crash(node)
  await scene.pass(3000)
  for (const verb of ['set', 'get-and-set', 'set-many']) {
    expect(await scene.settled(terminal.run(`map ${verb} users ${key} 1`))).not.toBe(0)
    expect(terminal.errors.join()).toContain('cannot read the `ttl`')
  }
  expect(await scene.settled(troupe.map(defineMap('users')).get(`${key}`))).toBeUndefined()
  expect(await scene.settled(terminal.run(`map set users ${key} 1 --ttl 1h`))).toBe(0)
  expect((await scene.settled(troupe.map(defineMap('users')).get(`${key}`)))?.value).toBe('1')
  expect(await scene.settled(terminal.run(`map delete users ${key}`))).toBe(0)
})

test('a key keeps its expiry when a command settles its conflict', async () => {
  const map = troupe.map(defineMap('online', { consistency: 'eventual', merge: 'keep-both', ttl: 60_000 }))
  for (const room of [1, 2]) await scene.settled(map.set('ann', room))
  await scene.pass(3000)
  expect(await printed('settle online ann 3')).toBe('replaced 2 values')
  expect((await scene.settled(map.get('ann')))?.ttl).toBeCloseTo(57_000, -3)
})

test.each([
  'map set shop~users a 1',
  'import map shop~users',
  'transaction {"set":[{"map":"shop~users","key":"a","value":1}]}',
])('`troupe %s` refuses the map of another namespace, whose ttl it does not know', async (line) => {
  terminal.stdin = '{"key":"b","value":2}\n'
  expect(await refusal(line)).toContain('1 to 128 characters')
})
