import { expect, test } from 'vitest'
import type { ClusterStatus } from '../../../../../src/entry/index.ts'
import { findProblems } from '../../../../../src/tool/server/diagnosis/problems.ts'

/** The problems of a cluster with a node for each letter, which is its zone, and one shard that depends on the zone a. */
function problemsOf(letters: string, copies = 3): readonly string[] {
  const members = Array.from(letters, (zone, at) => ({
    node: `n${at}`,
    zone,
    address: '',
    state: 'up' as const,
    generation: 1,
  }))
  const replicas = members.slice(0, copies).map(({ node }) => node)
  const group = { group: 1, shard: 0, leader: 'n0', term: 1, replicas, commitIndex: 0, appliedIndex: 0, lastIndex: 0 }
  const facts = { cluster: 'c', answeredBy: 'n0', level: 4, mendedPieces: 0 }
  const status: ClusterStatus = { ...facts, members, groups: [group], criticalZones: [{ zone: 'a', stops: [0] }] }
  return findProblems({ status, events: [], queues: [] }).map(({ code, message }) => `${code} ${message}`)
}

test.each([
  ['aaa', 3, 'The nodes are in 1 zone: spread them over at least 3, or leave out `zone` to accept that.'],
  ['aaabc', 5, 'Five copies need five nodes of which at most two share a zone: add nodes to the small zones.'],
  ['aaabc', 3, 'Replicas still have to move to other zones: `troupe plan` shows the moves.'],
  ['aaabbc', 5, 'Replicas still have to move to other zones: `troupe plan` shows the moves.'],
])('`troupe doctor` says why nodes in the zones %s with %i copies depend on one zone', (letters, copies, remedy) => {
  expect(problemsOf(letters, copies)).toEqual([`ZONE_CRITICAL the loss of the zone a would stop 1 shard. ${remedy}`])
})

test('`troupe doctor` does not ask a single node to spread over zones', () => {
  expect(problemsOf('a')).toEqual([])
})
