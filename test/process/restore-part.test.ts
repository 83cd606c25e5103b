import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, expect, test } from 'vitest'
import { crdt, defineEntity, defineMap, type OpenOptions, type Troupe } from '../../src/entry/index.ts'
import { backupOf, opened, scratch } from './automatic-backup.ts'
import { endAll, freePorts, main, OsProcess, troupe, until } from './os-process.ts'

afterEach(endAll)

const users = defineMap<unknown>('users')
const account = defineEntity('account', {
  state: () => ({ cents: 0 }),
  handlers: {
    add: (self, cents: number) => (self.state.cents += cents),
    plan: (self, name: string, delay: number) => self.setTimer(name, { delay, handler: 'add', input: [1] }),
  },
  queries: { cents: (self) => self.state.cents },
})

interface Running {
  readonly program: Troupe
  readonly file: string
  readonly environment: Readonly<Record<string, string>> & { readonly TMPDIR: string }
  readonly backUp: () => Promise<void>
  /** Restores from the backup, and returns the exit code and the printed documents. */
  readonly restore: (words: string, from?: string) => Promise<readonly [code: unknown, ...documents: unknown[]]>
}

async function start(options: OpenOptions = {}): Promise<Running> {
  const listen = `127.0.0.1:${(await freePorts(1))[0]}`
  const program = await opened({ listen, shards: 2, logLevel: 'error', ...options })
  const file = join(scratch(), 'monday.backup')
  const environment = { TROUPE_CONNECT: listen, TROUPE_NAMESPACE: options.namespace ?? '', TMPDIR: scratch() }
  return {
    program,
    file,
    environment,
    backUp: async () => expect((await troupe(['backup', file], environment)).code).toBe(0),
    restore: async (words, from = file) => {
      const [kind = '', name = '', ...flags] = words.split(' ')
      const { code, stdout, stderr } = await troupe(
        [kind, 'restore', name, from, ...flags, '--json', '--timeout', '2m'],
        environment,
      )
      expect(leftovers(environment.TMPDIR)).toEqual([])
      const lines = `${stdout}\n${stderr}`.split('\n').filter((line) => line.startsWith('{'))
      return [code, ...lines.map((line) => JSON.parse(line))]
    },
  }
}

function leftovers(folder: string): readonly string[] {
  return readdirSync(folder).filter((name) => /^troupe-(past|replay)/.test(name))
}

async function contentOf(map: { scan(): AsyncIterable<{ key: string; value: unknown }> }): Promise<object> {
  return Object.fromEntries(await Array.fromAsync(map.scan(), ({ key, value }) => [key, value]))
}

test('a prefix comes back after a confirmation, and all other keys, leases and namespaces stay', async () => {
  const { program, environment, backUp, restore } = await start({ namespace: 'shop' })
  const [map, lease] = [program.map(users), await program.lease({ ttl: '10m' })]
  const other = (await opened({ connect: [environment.TROUPE_CONNECT ?? ''] })).map(users)
  const ann = { born: new Date(0), tags: new Set(['a']) }
  await map.setMany([
    ['a/ann', ann],
    ['a/bob', 1],
    ['a/same', 1],
    ['b/eve', 1],
  ])
  await Promise.all([map.set('a/brief', 1, { ttl: '1h' }), lease.set(users, 'a/was', 1), other.set('a/ann', 1)])
  await backUp()
  await Promise.all([map.set('a/ann', 2), map.delete('a/bob'), map.set('a/new', 2), map.set('b/eve', 2)])
  await Promise.all([map.set('a/brief', 1), map.delete('a/was'), lease.set(users, 'a/is', 2), other.set('a/ann', 2)])
  const before = await contentOf(map)
  const changes = { 'a/ann': 'replace', 'a/bob': 'add', 'a/brief': 'replace', 'a/new': 'delete' }
  const shown = [...Object.entries(changes).map(([key, action]) => ({ key, action })), { add: 1, replace: 2, same: 1 }]
  expect((await restore('map users --prefix a/')).slice(0, 6)).toMatchObject([2, ...shown])
  expect(await contentOf(map)).toEqual(before)
  expect(await restore('map users --prefix a/ --yes')).toMatchObject([0, ...shown, { changed: 4 }])
  expect(await contentOf(map)).toEqual({ 'a/ann': ann, 'a/bob': 1, 'a/brief': 1, 'a/is': 2, 'a/same': 1, 'b/eve': 2 })
  expect([(await map.get('a/brief'))?.ttl, await contentOf(other)]).toEqual([expect.any(Number), { 'a/ann': 2 }])
})

test('a deleted map of each kind comes back, but neither an unknown map nor CRDTs', async () => {
  const { program, backUp, restore } = await start()
  const maps = {
    placed: program.map(defineMap<number>('placed', { placement: 'shop' })),
    ranged: program.map(defineMap<number>('ranged', { sharding: 'range' })),
    paxos: program.map(defineMap<number>('paxos', { consensus: 'paxos' })),
    eventual: program.map(defineMap<number>('eventual', { consistency: 'eventual', merge: 'last-writer-wins' })),
  }
  const likes = program.map(defineMap('likes', { consistency: 'eventual', merge: crdt.counter() }))
  for (const map of Object.values(maps)) await Promise.all([map.set('a', 1), map.set('é', 2)])
  await likes.change('a', (count) => count.add(1))
  await backUp()
  await program.map(users).set('new', 1)
  for (const [name, map] of Object.entries(maps)) {
    await Promise.all([map.delete('a'), map.delete('é')])
    expect(await restore(`map ${name} --yes`), `the map ${name}`).toMatchObject([0, {}, {}, { add: 2 }, { changed: 2 }])
    expect(await contentOf(map), `the map ${name}`).toEqual({ a: 1, é: 2 })
  }
  expect(JSON.stringify(await restore('map users --yes'))).toMatch(/^\[1,.*NOT_FOUND/)
  expect(JSON.stringify(await restore('map likes --yes'))).toMatch(/^\[1,.*UNSUPPORTED/)
  expect(await contentOf(program.map(users))).toEqual({ new: 1 })
})

test('a restore evicts no other key of a map with a limit', async () => {
  const { program, backUp, restore } = await start()
  const map = program.map(defineMap<number>('pages', { limit: { keys: 100 } }))
  const keysOf = (prefix: string) => Array.from({ length: 80 }, (_, at) => [`${prefix}/${at}`, at] as const)
  await map.setMany(keysOf('a'))
  await backUp()
  await map.clear()
  await map.setMany(keysOf('b'))
  expect((await restore('map pages --prefix a/ --yes')).at(-1)).toEqual({ changed: 80 })
  expect(await contentOf(map)).toEqual(Object.fromEntries([...keysOf('a'), ...keysOf('b')]))
})

test('running entities get their states and timers back', async () => {
  const { program, backUp, restore } = await start({ entities: [account] })
  const of = (id: string) => program.entity(account, id)
  const ids = ['ann', 'anna', 'bob', 'new']
  const cents = (): Promise<number[]> => Promise.all(ids.map((id) => of(id).cents()))
  await Promise.all([of('ann').add(10), of('ann').plan('old', 3_600_000), of('anna').add(20), of('bob').add(30)])
  await backUp()
  await Promise.all([of('ann').add(5), of('ann').plan('new', 3_600_000), of('anna').add(5), of('new').add(5)])
  await program.entities(account).delete('bob')
  expect(await restore('entity account --id ann --yes')).toMatchObject([
    0,
    { key: 'ann' },
    { replace: 1 },
    { changed: 1 },
  ])
  expect(await cents()).toEqual([10, 25, 0, 5])
  expect((await program.entities(account).inspect('ann'))?.timers).toMatchObject([{ name: 'old' }])
  expect((await restore('entity account --yes')).slice(-2)).toMatchObject([
    { add: 1, replace: 1, delete: 1 },
    { changed: 3 },
  ])
  expect([await cents(), await of('ann').add(1)]).toEqual([[10, 20, 30, 0], 11])
})

test('a map and entities come back from a target as they were between two backups', async () => {
  const target = scratch()
  const { program, restore } = await start({ entities: [account], dataDir: scratch(), backup: target })
  const [map, ann] = [program.map(users), program.entity(account, 'ann')]
  await until(async () => (await backupOf(program)).last !== undefined)
  await Promise.all([map.set('ann', 'good'), ann.add(10)])
  const written = new Date().toISOString()
  await until(async () => {
    const { savedAt } = JSON.parse((await troupe(['restore', target, '--dry-run', '--json'])).stdout)
    await program.map(defineMap('others')).set('newest', 1)
    return savedAt > written
  })
  const before = new Date().toISOString()
  await until(() => new Date().toISOString() > before)
  await Promise.all([map.set('ann', 'bad'), map.set('bob', 'bad'), ann.add(5)])
  await until(async () => JSON.stringify(await restore('map users', target)).includes('"same":2'))
  for (const part of ['map users', 'entity account'])
    expect((await restore(`${part} --until ${before} --yes`, target))[0], `the ${part}`).toBe(0)
  expect([await contentOf(map), await ann.cents()]).toEqual([{ ann: 'good' }, 10])
})

test('an interrupted restore leaves no copy of the data behind, and the same command finishes it', async () => {
  const { program, file, environment, backUp, restore } = await start()
  const map = program.map(users)
  const keys = Array.from({ length: 20_000 }, (_, at) => `key-${at}`)
  for (let at = 0; at < keys.length; at += 1000) await map.setMany(keys.slice(at, at + 1000).map((key) => [key, key]))
  await backUp()
  await map.clear()
  const command = new OsProcess(process.execPath, [main, 'map', 'restore', 'users', file, '--yes'], environment)
  await until(async () => (await map.get('key-0')) !== undefined)
  await command.end('SIGINT')
  expect(leftovers(environment.TMPDIR)).toEqual([])
  const missing = keys.length - Object.keys(await contentOf(map)).length
  expect((await restore('map users --yes')).at(-1)).toEqual({ changed: missing })
  expect(await contentOf(map)).toEqual(Object.fromEntries(keys.map((key) => [key, key])))
})
