import { describe, expect, test } from 'vitest'
import type { GroupId, NodeId } from '../../../../../../src/base/identity.ts'
import { withDeparture, withMember } from '../../../../../../src/native/engine/cluster/member/list.ts'
import {
  type ClusterState,
  countReplicas,
  nextList,
  nextShardMap,
} from '../../../../../../src/native/engine/cluster/member/plan.ts'
import { listOf, type MemberList } from '../../../../../../src/native/engine/wire/member.ts'
import { withFirstRange, withPlace } from '../../../../../../src/native/format/sharding/range-plan.ts'
import { createShardMap } from '../../../../../../src/native/format/sharding/shard-map.ts'

const member = (node: string, directory = `directory of ${node}`) => ({
  node,
  directory,
  address: `${node}:7400`,
  state: 'voter' as const,
})
const founders = ['a', 'b', 'c'] as NodeId[]
const list = listOf(founders.map((node) => member(node)))
const shardMap = createShardMap({ shards: 8 }, founders)

function stateOf(members: MemberList, replicas: ClusterState['replicas'] = () => undefined): ClusterState {
  const state: ClusterState = {
    list: members,
    shardMap,
    metaVoters: founders.slice(0, 2),
    metaLearners: [],
    replicas,
    holders: () => founders,
    isAway: () => false,
  }
  return { ...state, shardMap: nextShardMap(state) ?? shardMap }
}
const namesOf = (members: MemberList | undefined) => members?.members.map(({ node }) => node).join(' ')
const change = (members: MemberList | undefined) => members ?? list

describe('the plan of the node that leads the meta group', () => {
  test('a new node joins the list of members, and the version of the list grows with each change', () => {
    const next = nextList(stateOf(list), [member('d')])
    expect([namesOf(next), next?.version]).toEqual(['a b c d', 1])
    expect(nextList(stateOf(change(next)), [member('d')])).toBeUndefined()
  })

  test('a node leaves the list of members only when no group has a replica on it', () => {
    const leaving = change(withDeparture(change(withMember(list, member('d'))), 'c', 'removed'))
    const elsewhere = () => ['a', 'b', 'd'] as NodeId[]
    expect(nextList(stateOf(leaving), [])).toBeUndefined()
    expect(
      nextList(
        stateOf(leaving, () => founders),
        [],
      ),
    ).toBeUndefined()
    const next = nextList(stateOf(leaving, elsewhere), [])
    expect([namesOf(next), next?.removed]).toEqual(['a b d', ['c']])
  })

  test('a node with a new directory takes over the name of another node only after that node has left', () => {
    const replaced = change(withDeparture(list, 'c', 'replaced'))
    expect(nextList(stateOf(replaced), [member('c', 'new')])).toBeUndefined()
    const free = change(
      nextList(
        stateOf(replaced, () => ['a', 'b'] as NodeId[]),
        [member('c', 'new')],
      ),
    )
    expect([namesOf(free), free.removed]).toEqual(['a b', []])
    const candidates = [member('c', 'new')]
    expect(nextList({ ...stateOf(free), metaLearners: ['c' as NodeId] }, candidates)).toBeUndefined()
    expect(nextList(stateOf(free), candidates)?.members.at(-1)).toMatchObject({ directory: 'new' })
  })

  test('all replicas stay on the nodes that have created the cluster until the members change, and then each group gets three nodes', () => {
    expect(stateOf(list).shardMap).toBe(shardMap)
    const next = stateOf(change(withMember(list, member('d')))).shardMap
    expect(next.epoch).toBe(shardMap.epoch + 1)
    for (const { replicas } of next.groups) expect(replicas).toHaveLength(3)
    expect(next.groups.some(({ replicas }) => replicas.includes('d' as NodeId))).toBe(true)
  })

  test('a member that is away keeps its replicas, and gets new ones only if no other node can take them', () => {
    const grown = stateOf(change(withMember(list, member('d'))))
    const placesOf = (state: ClusterState): string[] =>
      (nextShardMap(state) ?? state.shardMap).groups.map(({ replicas }) => replicas.toSorted().join(''))
    // Nobody has reported yet that `d` has taken over its replicas.
    expect(placesOf({ ...grown, isAway: (node) => node === 'd' })).toEqual(Array(8).fill('abc'))
    expect(placesOf({ ...grown, isAway: (node) => node === 'a' })).toEqual(placesOf(grown))
    const fewer = { ...grown, list: change(withDeparture(grown.list, 'c', 'removed')) }
    expect(placesOf({ ...fewer, isAway: (node) => node === 'd' })).toEqual(Array(8).fill('abd'))
  })

  test('a placed tenant is led by its node whoever joins; other nodes have it while that node is no member', () => {
    const nodes = founders.map((node) => ({ node, directory: `directory of ${node}` }))
    const room = { nodes, copies: 3 }
    const place = { tenant: 'acme', home: 'b' as NodeId }
    const placed = withPlace(withFirstRange(shardMap, room) ?? shardMap, place, room) ?? shardMap
    const group = placed.ranges?.moves[0]?.group
    const leaderIn = (members: MemberList): NodeId | undefined => {
      const { groups } = nextShardMap({ ...stateOf(members), shardMap: placed }) ?? placed
      return groups.find((one) => one.group === group)?.leader
    }
    const joining = ['d', 'e', 'f', 'g', 'h'].map((node) => member(node))
    const grown = joining.reduce((members, next) => change(withMember(members, next)), list)
    expect(leaderIn(list)).toBe('b')
    expect(leaderIn(grown)).toBe('b')
    const left = change(withDeparture(grown, 'b', 'removed'))
    expect(leaderIn(left)).toMatch(/^[acdefgh]$/)
  })

  test('until the leader of a group has reported where its replicas are, the planner assumes that every node may have one', () => {
    const state = stateOf(list, (group) => (group === (1 as GroupId) ? undefined : (['a'] as NodeId[])))
    const stranger = member('z')
    expect(countReplicas(state, stranger)).toBe(1)
  })

  test('a tenant returns to a node that was away when it got its replica', () => {
    const others = founders.slice(0, 2)
    const room = { nodes: founders.map((node) => ({ node, directory: node })), copies: 3 }
    const ranged = withFirstRange(shardMap, room) ?? shardMap
    const placed = withPlace(ranged, { tenant: 'acme', home: 'c' as NodeId }, room) ?? ranged
    const groups = placed.groups.map(({ group }) => ({ group, replicas: others, leader: 'a' as NodeId }))
    const state = { ...stateOf(list), shardMap: { ...placed, groups }, holders: () => others }
    const joined = nextShardMap({ ...state, isAway: (node) => node === 'c' }) ?? state.shardMap
    const back = nextShardMap({ ...state, shardMap: joined }) ?? joined
    expect(back.groups.at(-1)?.leader).toBe('c')
  })
})
