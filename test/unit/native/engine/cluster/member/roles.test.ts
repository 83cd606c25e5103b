import { expect, test } from 'vitest'
import { ByteReader, ByteWriter } from '../../../../../../src/base/binary/bytes.ts'
import type { NodeId } from '../../../../../../src/base/identity.ts'
import type { ClusterState } from '../../../../../../src/native/engine/cluster/member/plan.ts'
import { type MemberHealth, withoutGone, withRoles } from '../../../../../../src/native/engine/cluster/member/roles.ts'
import {
  type ListedMember,
  listOf,
  mutedOf,
  readDetails,
  readMemberList,
  seatsOf,
  standbysOf,
  writeDetails,
  writeMemberList,
} from '../../../../../../src/native/engine/wire/member.ts'
import { createShardMap } from '../../../../../../src/native/format/sharding/shard-map.ts'

/** A member, which has been silent for so many seconds. */
type Seen = Partial<ListedMember> & { readonly away?: number }
type Cluster = Readonly<Record<string, Seen>>

const [UP, SPARE] = [{}, { state: 'spare' }] as const
const [AUTOMATIC, AFTER_A_MINUTE] = [{ choosesRoles: true }, { takeOverAfterMs: 60_000 }]

const standby = (joinedIn: number): Seen => ({ state: 'standby', joinedIn })

function view(cluster: Cluster, settings: Partial<MemberHealth> = {}, more: Partial<ClusterState> = {}) {
  const members = Object.entries(cluster).map(([node, { away: _away, ...member }]) => ({
    node,
    directory: `of-${node}`,
    address: '',
    state: 'voter' as const,
    ...member,
  }))
  const list = { ...listOf([]), members }
  const nodes = seatsOf(list)
  const silentMs = (node: NodeId) => 1000 * (cluster[node]?.away ?? 0)
  const places = { metaVoters: nodes, metaLearners: [], replicas: () => nodes, holders: () => nodes }
  const isAway = (node: NodeId) => silentMs(node) >= 10_000
  const state = { list, shardMap: createShardMap({ shards: 8 }, nodes), ...places, isAway, ...more }
  const isAble = (node: NodeId) => silentMs(node) === 0
  return [
    state,
    { silentMs, isAble, isEmptied: () => false, isRelayed: () => false, isUpgrading: false, ...settings },
  ] as const
}

function keepers(...given: Parameters<typeof view>): string {
  const [state, health] = view(...given)
  return seatsOf(withRoles(state, health) ?? state.list).join('')
}

test('if several members are away for long, the others first take over the data of the one that has been away longest', () => {
  expect(keepers({ a: UP, b: { away: 120 }, c: { away: 180 }, d: UP, e: UP }, AFTER_A_MINUTE)).toBe('abde')
  expect(keepers({ a: UP, b: { away: 30 }, c: UP, d: UP, e: UP }, AFTER_A_MINUTE)).toBe('abcde')
})

test('nobody takes over the data of a lost member while it would leave a group with fewer voters', () => {
  expect(keepers({ a: UP, b: { away: 120 }, c: UP }, AFTER_A_MINUTE)).toBe('abc')
  expect(keepers({ a: UP, b: { away: 120 }, c: { away: 30 }, d: UP }, AFTER_A_MINUTE)).toBe('abcd')
})

test('while the cluster is upgraded, or other data still moves, nobody takes over the data of a lost member', () => {
  const cluster = { a: UP, b: { away: 120 }, c: UP, d: UP }
  expect(keepers(cluster, AFTER_A_MINUTE)).toBe('acd')
  expect(keepers(cluster, { ...AFTER_A_MINUTE, isUpgrading: true })).toBe('abcd')
  expect(keepers(cluster, AFTER_A_MINUTE, { replicas: () => undefined })).toBe('abcd')
})

test('without options, the others take over only from a member that stopped in order five minutes ago', () => {
  expect(keepers({ a: UP, b: UP, c: UP, d: { away: 1e6 } })).toBe('abcd')
  expect(keepers({ a: UP, b: UP, c: UP, d: { away: 299, stoppedIn: 1 } })).toBe('abcd')
  expect(keepers({ a: UP, b: UP, c: UP, d: { away: 300, stoppedIn: 1 } })).toBe('abc')
})

test('a spare that is up and stays takes the place of a member after 30 s', () => {
  const others = { b: UP, c: UP, d: { ...SPARE, stoppedIn: 1 }, e: { ...SPARE, away: 1 } }
  expect(keepers({ a: { away: 29 }, ...others, f: SPARE }, AUTOMATIC)).toBe('abc')
  expect(keepers({ a: { away: 30 }, ...others, f: SPARE }, AUTOMATIC)).toBe('bcf')
  expect(keepers({ a: { away: 1e6 }, ...others }, AUTOMATIC)).toBe('abc')
})

test('a spare in a further zone takes the place of a member whose zone has two', () => {
  const cluster = { a: { zone: 'x' }, b: { zone: 'x' }, c: { zone: 'y' }, d: { ...SPARE, zone: 'y' } }
  expect(keepers(cluster, AUTOMATIC)).toBe('abc')
  expect(keepers({ ...cluster, e: { ...SPARE, zone: 'z' } }, AUTOMATIC)).toBe('ace')
})

test('members lose their votes for a stop only if another member stays', () => {
  const stopping = { b: { stoppedIn: 1 }, c: { away: 1 } }
  const needsVotes = { ...AUTOMATIC, need: 'votes' } as const
  expect(mutedOf(withRoles(...view({ a: UP, ...stopping }, needsVotes)) ?? listOf([]))).toEqual(['b', 'c'])
  expect(withRoles(...view({ a: { stoppedIn: 1 }, ...stopping }, needsVotes))).toBeUndefined()
})

/** Returns the voters and the stand-bys, if the members in `whole` have a copy. */
function roles(cluster: Cluster, whole: string): string {
  const hasCopy = (node: NodeId) => whole.includes(node)
  const [state, health] = view(cluster, { ...AUTOMATIC, hasStandbys: true, hasCopy })
  const list = withRoles(state, health) ?? state.list
  return `${seatsOf(list).join('')} ${standbysOf(list).join('')}`
}

test('the three newest members keep copies, and older ones keep theirs until these are whole', () => {
  const voters = { a: UP, b: UP, c: UP }
  const cluster = {
    ...voters,
    d: standby(1),
    e: standby(2),
    f: standby(3),
    g: standby(4),
    h: standby(5),
    i: standby(6),
  }
  expect(roles(cluster, 'abcde')).toBe('abc deghi')
  expect(roles(cluster, 'abcdegh')).toBe('abc eghi')
  expect(roles(cluster, 'abcdeghi')).toBe('abc ghi')
})

test('only a stand-by with a whole copy takes a vote at once, and the voter keeps its copy', () => {
  const cluster = { a: { stoppedIn: 1 }, b: UP, c: UP, d: standby(1), e: standby(2) }
  expect(roles(cluster, 'abc')).toBe('abc de')
  expect(roles(cluster, 'abcd')).toBe('bcd ae')
  expect(roles(cluster, 'abcde')).toBe('bce ad')
})

test('a spare copies nothing for a stand-by that may only restart', () => {
  const cluster = { a: UP, b: UP, c: UP, d: { ...SPARE, joinedIn: 2 }, e: standby(2), f: standby(3) }
  expect(roles({ ...cluster, g: { ...standby(1), away: 29 } }, 'abcef')).toBe('abc efg')
  expect(roles({ ...cluster, g: { ...standby(1), away: 30 } }, 'abcef')).toBe('abc def')
})

test('a spare copies the data at once if a voter and all stand-bys are missing', () => {
  const away = (joinedIn: number) => ({ ...standby(joinedIn), away: 1 })
  expect(roles({ a: UP, b: UP, c: { away: 1 }, d: SPARE, e: away(1), f: away(2), g: away(3) }, 'ab')).toBe('abc defg')
})

test('a spare in a further zone gets its copy as a stand-by before it takes a vote', () => {
  const [x, y] = [{ zone: 'x' }, { zone: 'y' }]
  const cluster = {
    a: x,
    b: x,
    c: x,
    e: { ...standby(2), ...x },
    f: { ...standby(3), ...x },
    g: { ...standby(4), ...x },
  }
  expect(roles({ ...cluster, d: { ...SPARE, ...y } }, 'abcefg')).toBe('abc efgd')
  expect(roles({ ...cluster, d: { ...standby(1), ...y } }, 'abcdefg')).toBe('abd efg')
})

test('the newest member gets a copy, even if it was a spare for newer ones that are gone', () => {
  const cluster = { a: UP, b: UP, c: UP, d: standby(1), e: standby(2), f: standby(3), g: { ...SPARE, joinedIn: 4 } }
  expect(roles(cluster, 'abcdef')).toBe('abc defg')
})

test('a spare that is gone stays a member while it has a shard, a vote or registers', () => {
  const cluster = { a: UP, b: UP, c: UP, d: { ...SPARE, away: 60 } }
  const gone = ['d'] as NodeId[]
  expect(withoutGone(...view(cluster, AUTOMATIC))?.dismissed).toEqual([{ node: 'd', directory: 'of-d' }])
  for (const duty of [{ replicas: () => gone }, { metaVoters: gone }, { acceptors: gone }])
    expect(withoutGone(...view(cluster, AUTOMATIC, duty))).toBeUndefined()
})

test('a list of members keeps its roles when it is written and read', () => {
  const [state] = view({ a: { zone: 'x' }, b: { state: 'muted', stoppedIn: 7 }, c: SPARE, e: standby(9) })
  const list = { ...state.list, dismissed: [{ node: 'd', directory: 'of-d' }] }
  const writer = new ByteWriter()
  writeMemberList(writer, list)
  writeDetails(writer, list)
  const reader = new ByteReader(writer.take())
  expect(readDetails(reader, readMemberList(reader))).toEqual(list)
})
