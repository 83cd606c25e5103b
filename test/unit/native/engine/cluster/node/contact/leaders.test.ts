import { expect, test } from 'vitest'
import type { GroupId, NodeId } from '../../../../../../../src/base/identity.ts'
import type { Groups } from '../../../../../../../src/native/engine/cluster/group/groups.ts'
import { Leaders } from '../../../../../../../src/native/engine/cluster/node/contact/leaders.ts'
import type { NodeLiveness } from '../../../../../../../src/native/engine/cluster/node/contact/liveness.ts'
import { READY, Readiness } from '../../../../../../../src/native/engine/cluster/node/contact/readiness.ts'
import { FRAME } from '../../../../../../../src/native/format/wire/request.ts'

const [SELF, PREFERRED, THIRD] = ['n1', 'n2', 'n3'] as NodeId[] as [NodeId, NodeId, NodeId]
const leaderPlacement = {
  hub: undefined,
  isSlow: false,
  keeps: () => false,
  preferred: () => PREFERRED,
  standingOf: () => 0,
  successorOf: (_: GroupId, able: readonly NodeId[]) => able.find((node) => node === PREFERRED),
}

/** A leader's replica of a group with one peer, which has a vote or only follows the log. */
function groupWith(voters: readonly NodeId[]) {
  const requests: unknown[] = []
  const core = {
    commit: 5,
    last: { index: 5 },
    isTransferring: false,
    configuration: { incoming: voters },
    progress: () => [{ node: PREFERRED, match: 5 }],
  }
  const group = {
    id: 1,
    isLeader: true,
    isLoaded: true,
    leader: SELF,
    core,
    pauseDeliveries: () => false,
    submit: (request: unknown) => requests.push(request),
  }
  const placed = { leader: PREFERRED, replicas: [SELF, PREFERRED] }
  const groups = { all: new Map([[1, group]]), get: () => group, placed: () => placed } as unknown as Groups
  const liveness = {
    isConnected: () => true,
    isInContact: () => true,
    hasAnswered: () => true,
  } as unknown as NodeLiveness
  const readiness = new Readiness({ sendFrame: () => true })
  readiness.trusted(PREFERRED)
  const leaders = new Leaders(groups, { leaderPlacement, liveness, readiness }, SELF)
  const passMinute = (from: number): void => {
    for (let now = from; now < from + 60_000; now += 1000) leaders.review(now, true)
  }
  return { requests, readiness, leaders, passMinute }
}

test('a preferred leader gets the leadership of its group back only after it has loaded its data', () => {
  const { requests, readiness, passMinute } = groupWith([SELF, PREFERRED])
  passMinute(0)
  expect(requests).toEqual([])
  readiness.received(PREFERRED, Uint8Array.of(FRAME.readiness, READY))
  passMinute(60_000)
  expect(requests).toEqual([{ type: 'transfer', to: PREFERRED }])
})

test('a leader does not hand its group over to a replica without a vote', () => {
  const { requests, readiness, leaders, passMinute } = groupWith([SELF])
  readiness.received(PREFERRED, Uint8Array.of(FRAME.readiness, READY))
  passMinute(0)
  expect(leaders.handOver(60_000, 0)).toBe(false)
  expect(requests).toEqual([])
})

test('after its connection to the leader of a group was cut for a while, a node knows the leader again', () => {
  const groups = { get: () => undefined } as unknown as Groups
  const liveness = { isInContact: () => false } as unknown as NodeLiveness
  const leaders = new Leaders(
    groups,
    { leaderPlacement, liveness, readiness: new Readiness({ sendFrame: () => true }) },
    SELF,
  )
  const [group, led] = [7 as GroupId, [{ group: 7 as GroupId, term: 3 }]]
  expect(leaders.announced(PREFERRED, led)).toBe(true)
  expect(leaders.announced(PREFERRED, led)).toBe(false)
  // Another replica, which was asked instead, does not reach the leader either.
  leaders.hinted(group, THIRD, '')
  expect(leaders.leaderOf(group)).toBeUndefined()
  expect(leaders.announced(PREFERRED, led)).toBe(true)
  expect(leaders.leaderOf(group)).toBe(PREFERRED)
})

test('if a late answer of another replica names no leader, a node does not forget the leader that has announced itself', () => {
  const groups = { get: () => undefined } as unknown as Groups
  const liveness = { isInContact: () => true } as unknown as NodeLiveness
  const leaders = new Leaders(
    groups,
    { leaderPlacement, liveness, readiness: new Readiness({ sendFrame: () => true }) },
    SELF,
  )
  const group = 7 as GroupId
  leaders.announced(PREFERRED, [{ group, term: 3 }])
  leaders.hinted(group, THIRD, '')
  leaders.hinted(group, THIRD, SELF)
  expect(leaders.leaderOf(group)).toBe(PREFERRED)
  // The leader itself says that it does not lead any more.
  leaders.hinted(group, PREFERRED, THIRD)
  expect(leaders.leaderOf(group)).toBe(THIRD)
  leaders.hinted(group, THIRD, '')
  expect(leaders.leaderOf(group)).toBeUndefined()
})
