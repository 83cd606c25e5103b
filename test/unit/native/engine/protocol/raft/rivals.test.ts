import { expect, test } from 'vitest'
import type { NodeId } from '../../../../../../src/base/identity.ts'
import { SeededRandom } from '../../../../../../src/base/random.ts'
import { DEFAULT_LIMITS, DEFAULT_TIMING } from '../../../../../../src/native/engine/protocol/raft/config.ts'
import { Raft } from '../../../../../../src/native/engine/protocol/raft/raft.ts'

const nodes = ['a', 'b', 'c'] as unknown as [NodeId, NodeId, NodeId]

/** Two of three replicas, which have lost the third one. */
function survivors(): readonly Raft[] {
  return nodes.slice(0, 2).map(
    (self, at) =>
      new Raft({
        self,
        configuration: { incoming: nodes, outgoing: [], learners: [] },
        term: 3,
        vote: undefined,
        snapshot: { index: 7, term: 3 },
        log: [],
        timing: DEFAULT_TIMING,
        limits: DEFAULT_LIMITS,
        random: new SeededRandom(at + 1),
        liveness: { lastHeard: () => Number.NEGATIVE_INFINITY },
        now: 0,
      }),
  )
}

/** Delivers the messages of both replicas. In each round, all messages cross each other. */
function exchange(replicas: readonly Raft[], from: number, rounds: number): void {
  for (let now = from + 1; now <= from + rounds; now++) {
    const sent = replicas.flatMap((raft, at) => {
      const ready = raft.takeReady()
      if (ready !== undefined && ready.writes.length > 0) raft.persisted(raft.written)
      return [...(ready?.messages ?? []), ...(ready?.messagesAfterPersist ?? [])].map((one) => ({ ...one, at }))
    })
    for (const { to, at, message } of sent) replicas[nodes.indexOf(to)]?.receive(nodes[at] ?? nodes[0], message, now)
  }
}

test('if two replicas become candidates at the same time, they do not divide the votes, however slow their messages are', () => {
  const replicas = survivors()
  for (const raft of replicas) raft.submit({ type: 'campaign' }, 100)
  exchange(replicas, 100, 4)
  expect(replicas.map(({ role }) => role).toSorted()).toEqual(['follower', 'leader'])
})

test.for([0, 1])(
  'if the first request of replica %i has failed, the request of its rival ends the election',
  (early) => {
    const replicas = survivors()
    replicas[early]?.submit({ type: 'campaign' }, 100)
    // The other replica has not noticed the loss of the leader yet, so this request gets no vote.
    replicas[early]?.takeReady()
    replicas[1 - early]?.submit({ type: 'campaign' }, 110)
    exchange(replicas, 110, 6)
    expect(replicas.map(({ role }) => role).toSorted()).toEqual(['follower', 'leader'])
  },
)
