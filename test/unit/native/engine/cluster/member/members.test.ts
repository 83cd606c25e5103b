import { expect, test } from 'vitest'
import type { NodeId } from '../../../../../../src/base/identity.ts'
import { NO_MOVE_RULES } from '../../../../../../src/native/engine/cluster/group/pace.ts'
import { Members } from '../../../../../../src/native/engine/cluster/member/members.ts'
import { listOf } from '../../../../../../src/native/engine/wire/member.ts'

const [SELF, SECOND, LEAVING, NEW] = ['n1', 'n2', 'n3', 'n4'] as NodeId[] as [NodeId, NodeId, NodeId, NodeId]

/** A leader whose group is to get a new voter. `reach` sets what that one has, and returns the number of changes. */
function leading(outdated = new Set<NodeId>()) {
  const requests: unknown[] = []
  const peer = { node: NEW, match: 8, commit: 5 }
  const core = {
    term: 1,
    commit: 10,
    configuration: { incoming: [SELF, SECOND, LEAVING], outgoing: [], learners: [NEW] },
    progress: () => [peer],
    bytes: () => 0,
  }
  const group = { id: 1, isLeader: true, core, submit: (request: unknown) => requests.push(request) }
  const groups = {
    shardMap: { epoch: 2, shards: [1], groups: [] },
    meta: { isLeader: false },
    memberList: { ...listOf([]), version: 1 },
    all: new Map([[1, group]]),
    get: () => group,
    pace: { rules: NO_MOVE_RULES },
    placed: () => ({ replicas: [SELF, SECOND, NEW] }),
  }
  const ports = {
    self: SELF,
    clock: { now: () => 0 },
    groups,
    readiness: { knowsOfRanges: false },
    introductions: { isOutdated: (node: NodeId) => outdated.has(node) },
    liveness: { hasAnswered: () => true },
    requests: { tell: () => undefined },
  }
  const members = new Members(ports as never)
  const reach = (commit: number): number => {
    peer.commit = commit
    members.review()
    return requests.length
  }
  return { core, members, reach }
}

test('a node gets no further vote while it recovers from an older copy of its directory', () => {
  const outdated = new Set([NEW])
  const { reach } = leading(outdated)
  expect(reach(10)).toBe(0)
  outdated.clear()
  expect(reach(10)).toBe(1)
})

test('a new replica that has restarted gets a vote only once it has all entries that were committed at its restart', () => {
  const { core, members, reach } = leading()
  expect(reach(5)).toBe(0)
  members.disconnected(NEW)
  core.commit = 100
  expect(reach(0)).toBe(0)
  expect(reach(50)).toBe(0)
  expect(reach(100)).toBe(1)
})
