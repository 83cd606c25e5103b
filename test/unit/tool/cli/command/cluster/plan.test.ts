import { expect, test } from 'vitest'
import type { ChangeMovesOptions, ClusterStatus, MovePlan } from '../../../../../../src/entry/index.ts'
import { FakeTerminal } from '../../fake-terminal.ts'

const PLAN: MovePlan = {
  isPaused: true,
  moves: [
    { kind: 'replicas', shard: 3, group: 4, from: ['n1'], to: ['n4'] },
    { kind: 'keys', shard: 16, group: 17, to: 17, first: { map: 'events@+range', key: 'm' }, isCancelled: false },
  ],
  finished: [{ number: 3, at: 0, shard: 16, to: 18, keys: 1200, digest: '0badcafe' }],
}

function planning(): { readonly terminal: FakeTerminal; readonly changes: ChangeMovesOptions[] } {
  const terminal = new FakeTerminal()
  const changes: ChangeMovesOptions[] = []
  terminal.replaced = { moves: async () => PLAN, changeMoves: async (change) => void changes.push(change) }
  return { terminal, changes }
}

test('`troupe plan` shows the moves, the pause and the certificates, and changes nothing', async () => {
  const { terminal, changes } = planning()
  expect(await terminal.run('plan')).toBe(0)
  for (const text of [
    '2 moves',
    'paused',
    'replica from n1 to n4',
    'keys from m of events@+range on to shard 17',
    '0badcafe',
  ])
    expect(terminal.out.join('\n')).toContain(text)
  expect(changes).toEqual([])
})

test.each([
  ['--rate 20MB --resume', { bytesPerSecond: 20_000_000, action: 'resume' }],
  ['--rate 1.5mib/s', { bytesPerSecond: 1.5 * 2 ** 20 }],
  ['--rate 64KiB', { bytesPerSecond: 65_536 }],
  ['--rate None --concurrency 2', { bytesPerSecond: Number.POSITIVE_INFINITY, concurrency: 2 }],
])('`troupe plan %s` changes the moves', async (flags, change) => {
  const { terminal, changes } = planning()
  expect(await terminal.run(`plan ${flags}`)).toBe(0)
  expect(changes).toMatchObject([change])
})

test.each([
  '--rate 20',
  '--pause --resume',
  '--add n4 --cancel',
  '--zones n4=c --pause',
  '--zones c',
  '--concurrency 0',
])('`troupe plan %s` is refused, and changes nothing', async (flags) => {
  const { terminal, changes } = planning()
  expect(await terminal.run(`plan ${flags}`)).not.toBe(0)
  expect(changes).toEqual([])
})

test('`troupe plan --zones` shows the zones of the moves, and the zones that the cluster could not lose', async () => {
  const terminal = new FakeTerminal()
  const criticalZones = [{ zone: 'c', stops: [3] }]
  terminal.replaced = { moves: async (options) => ({ ...PLAN, zones: { n1: 'a', ...options?.zones }, criticalZones }) }
  expect(await terminal.run('plan --add n4 --zones n4=c')).toBe(0)
  expect(terminal.out.join('\n')).toContain('replica from n1 (a) to n4 (c)')
  expect(terminal.out.join('\n')).toContain('by this plan, the loss of the zone c would stop 1 shard')
})

test('`troupe status` shows the zones only if a node has one', async () => {
  const terminal = new FakeTerminal()
  await terminal.run('status')
  expect(terminal.out.join('\n')).not.toContain('ZONE')
  const member = { address: '', state: 'up', generation: 1 } as const
  const status: ClusterStatus = {
    ...(await terminal.troupe.cluster.status()),
    members: [
      { ...member, node: 'n1', zone: 'east' },
      { ...member, node: 'n2' },
    ],
    criticalZones: [{ zone: 'east', stops: ['meta', 0, 1, 'registers'] }],
  }
  terminal.replaced = { status: async () => status }
  await terminal.run('status')
  expect(terminal.out.join('\n')).toMatch(/ZONE\nn1 .* east\nn2 .* \(none\)/)
  expect(terminal.out.join('\n')).toContain('zone east would stop 2 shards, the Paxos maps and changes of the members')
})

test('`troupe plan` names the flag and its minimum when it refuses a low rate', async () => {
  const { terminal } = planning()
  expect(await terminal.run('plan --rate 10kB')).toBe(2)
  expect(terminal.errors[0]).toContain("--rate must be at least 64KiB (66 kB), got '10kB'")
})

test('`troupe where` finds the range shard of a map in its namespace', async () => {
  const terminal = new FakeTerminal()
  const shardFrom = (shard: number, map: string): ClusterStatus['groups'][number] => {
    const indexes = { commitIndex: 0, appliedIndex: 0, lastIndex: 0 }
    return { group: shard + 1, shard, from: { map, key: '' }, leader: 'n1', term: 1, replicas: ['n1'], ...indexes }
  }
  const status = {
    ...(await terminal.troupe.cluster.status()),
    groups: [shardFrom(1, ''), shardFrom(2, 'shop~events@+range')],
  }
  terminal.replaced = { status: async () => status }
  await terminal.run('where a --map events@+range --namespace shop --json')
  expect(JSON.parse(terminal.out.join(''))).toMatchObject({ shard: 2 })
})
