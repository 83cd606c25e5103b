import { expect, test } from 'vitest'
import type { NodeId } from '../../../../../../src/base/identity.ts'
import { SeededRandom } from '../../../../../../src/base/random.ts'
import {
  DEFAULT_LIMITS,
  DEFAULT_TIMING,
  type RaftStart,
} from '../../../../../../src/native/engine/protocol/raft/config.ts'
import { Lease, PROMISE_MS } from '../../../../../../src/native/engine/protocol/raft/lease.ts'
import type { RaftMessage } from '../../../../../../src/native/engine/protocol/raft/message.ts'
import { Raft } from '../../../../../../src/native/engine/protocol/raft/raft.ts'

const [a, b, c] = ['a', 'b', 'c'] as unknown as [NodeId, NodeId, NodeId]
const last = { index: 0, term: 0 }

function start(change: Partial<RaftStart> = {}): Raft {
  return new Raft({
    self: a,
    configuration: { incoming: [a, b, c], outgoing: [], learners: [] },
    term: 3,
    vote: undefined,
    snapshot: last,
    log: [],
    timing: DEFAULT_TIMING,
    limits: DEFAULT_LIMITS,
    random: new SeededRandom(1),
    liveness: { lastHeard: () => Number.NEGATIVE_INFINITY },
    now: 0,
    usesLeases: true,
    ...change,
  })
}

/** Passes a message to a replica, and returns its answers. */
function answersTo(raft: Raft, from: NodeId, message: RaftMessage, now: number): readonly unknown[] {
  raft.receive(from, message, now)
  const { messages = [], messagesAfterPersist = [] } = raft.takeReady() ?? {}
  return [...messages, ...messagesAfterPersist].map(({ message: answer }) => answer)
}

const heartbeat: RaftMessage = { type: 'heartbeat', term: 3, commit: 0, round: 1, asksPromise: true }
const vote = (term: number, transfer = false): RaftMessage => ({ type: 'vote', term, last, transfer })

test('a replica that has promised its leader to elect nobody else keeps the promise after it has lost contact with the leader', () => {
  const raft = start()
  expect(answersTo(raft, b, heartbeat, 100)).toEqual([{ type: 'heartbeat-reply', term: 3, round: 1, commit: 0 }])
  raft.submit({ type: 'unreachable', node: b }, 110)
  raft.takeReady()
  raft.wake(300)
  expect([raft.role, raft.term]).toEqual(['follower', 3])
  expect(answersTo(raft, c, { type: 'pre-vote', term: 4, last }, 400)).toEqual([
    { type: 'pre-vote-reply', term: 3, granted: false },
  ])
  expect(answersTo(raft, c, vote(4), 500)).toEqual([])
  expect(answersTo(raft, c, vote(4), 100 + PROMISE_MS)).toEqual([{ type: 'vote-reply', term: 4, granted: true }])
})

test('a replica that has promised its leader to elect nobody else keeps the promise in a later term', () => {
  const raft = start()
  answersTo(raft, b, heartbeat, 100)
  answersTo(raft, c, { type: 'vote-reply', term: 4, granted: false }, 200)
  expect(answersTo(raft, c, vote(4), 300)).toEqual([{ type: 'vote-reply', term: 4, granted: false }])
})

test('a replica votes at once for a candidate to which the leader has handed over its leadership', () => {
  const raft = start()
  answersTo(raft, b, heartbeat, 100)
  expect(answersTo(raft, c, vote(4, true), 200)).toEqual([{ type: 'vote-reply', term: 4, granted: true }])
})

test('a restarted replica votes for nobody until promises that it may have made to a leader have expired', () => {
  const raft = start({ mayHavePromised: true })
  expect(answersTo(raft, c, vote(4), PROMISE_MS - 1)).toEqual([])
  expect(answersTo(raft, c, vote(4), PROMISE_MS)).toEqual([{ type: 'vote-reply', term: 4, granted: true }])
})

test('a restarted replica whose disk has no term yet votes for nobody until promises that it may have made have expired', () => {
  // A replica answers the first heartbeat of a term before the term is on its disk.
  const raft = start({ mayHavePromised: true, term: 0 })
  expect(answersTo(raft, c, vote(4), PROMISE_MS - 1)).toEqual([])
  expect(answersTo(raft, c, vote(4), PROMISE_MS)).toEqual([{ type: 'vote-reply', term: 4, granted: true }])
})

test('a replica without read leases tells the leader that it may elect another one at any time', () => {
  const raft = start({ usesLeases: false })
  expect(answersTo(raft, b, heartbeat, 100)).toMatchObject([{ refusesPromise: true }])
})

test("a leader's lease ends before the promises of its voters do, and a transfer of the leadership ends the lease at once", () => {
  const lease = new Lease()
  lease.begin(1, 100)
  expect(lease.holds(101)).toBe(false)
  lease.confirm(1)
  expect([lease.holds(549), lease.holds(550)]).toEqual([true, false])
  lease.begin(2, 400)
  lease.end()
  expect(lease.holds(401)).toBe(false)
  lease.confirm(2)
  expect(lease.holds(849)).toBe(true)
  lease.begin(3, 500)
  lease.giveUp()
  lease.confirm(3)
  lease.begin(4, 600)
  lease.confirm(4)
  expect(lease.holds(601)).toBe(false)
})
