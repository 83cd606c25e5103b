import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { isTroupeError } from '../../../../../../src/base/error.ts'
import type { NodeId } from '../../../../../../src/base/identity.ts'
import { SeededRandom } from '../../../../../../src/base/random.ts'
import { DEFAULT_LIMITS, DEFAULT_TIMING } from '../../../../../../src/native/engine/protocol/raft/config.ts'
import type { RaftMessage } from '../../../../../../src/native/engine/protocol/raft/message.ts'
import { Raft } from '../../../../../../src/native/engine/protocol/raft/raft.ts'

const [a, b, c] = ['a', 'b', 'c'] as unknown as [NodeId, NodeId, NodeId]
const ORIGIN = { index: 0, term: 0 }
const NOTHING = new Uint8Array(0)

/** A follower in term 2. Its snapshot ends at index 3 and its log at index 5. */
function follower(): Raft {
  return new Raft({
    self: a,
    configuration: { incoming: [a, b, c], outgoing: [], learners: [] },
    term: 2,
    vote: undefined,
    snapshot: { index: 3, term: 1 },
    log: [
      { term: 1, size: 1 },
      { term: 2, size: 1 },
    ],
    timing: DEFAULT_TIMING,
    limits: DEFAULT_LIMITS,
    random: new SeededRandom(1),
    liveness: { lastHeard: () => -Infinity },
    now: 0,
  })
}

/** A follower that has accepted entries of its term's leader. */
function matchedFollower(): Raft {
  const raft = follower()
  raft.receive(b, { type: 'append', term: 2, previous: { index: 5, term: 2 }, entries: [], commit: 5 }, 10)
  settle(raft)
  return raft
}

/** Carries out everything that the replica asks for, and confirms its writes. */
function settle(raft: Raft): void {
  for (let turn = 0; turn < 5; turn++) {
    while (raft.takeReady() !== undefined);
    raft.persisted(raft.written)
  }
  raft.check()
}

/** The leader of term 3, whose log ends at index 6. */
function leader(): Raft {
  const raft = follower()
  raft.submit({ type: 'campaign' }, 10)
  settle(raft)
  raft.receive(b, { type: 'pre-vote-reply', term: 3, granted: true }, 20)
  settle(raft)
  raft.receive(b, { type: 'vote-reply', term: 3, granted: true }, 30)
  settle(raft)
  expect([raft.role, raft.last.index]).toEqual(['leader', 6])
  return raft
}

const index = fc.oneof(fc.nat(9), fc.constantFrom(2 ** 32, Number.MAX_SAFE_INTEGER))
const term = fc.oneof(fc.nat(5), fc.constantFrom(2 ** 20, 2 ** 32, Number.MAX_SAFE_INTEGER))
const position = fc.record({ index, term })
const entries = fc
  .tuple(
    position,
    fc.array(fc.record({ term, kind: fc.constantFrom('command' as const, 'empty' as const) }), { maxLength: 4 }),
  )
  .map(([previous, terms]) => ({
    previous,
    entries: terms.map((entry, at) => ({ ...entry, index: previous.index + 1 + at, payload: NOTHING })),
  }))
const message: fc.Arbitrary<RaftMessage> = fc.oneof(
  fc.record({ type: fc.constant('pre-vote' as const), term, last: position }),
  fc.record({ type: fc.constant('pre-vote-reply' as const), term, granted: fc.boolean() }),
  fc.record({ type: fc.constant('vote' as const), term, last: position, transfer: fc.boolean() }),
  fc.record({ type: fc.constant('vote-reply' as const), term, granted: fc.boolean() }),
  fc.tuple(entries, term, index).map(([sent, at, commit]) => ({ type: 'append' as const, term: at, commit, ...sent })),
  fc.record({
    type: fc.constant('append-reply' as const),
    term,
    accepted: fc.boolean(),
    match: index,
    refused: index,
    matchTerm: term,
    commit: index,
  }),
  fc.record({ type: fc.constant('heartbeat' as const), term, commit: index, round: index }),
  fc.record({ type: fc.constant('heartbeat-reply' as const), term, round: index, commit: index }),
  fc.record({ type: fc.constant('read-index' as const), term, id: index }),
  fc.record({ type: fc.constant('read-index-reply' as const), term, id: index, index }),
  fc.record({ type: fc.constant('timeout-now' as const), term }),
)

/** The state that others can observe. */
function state(raft: Raft): string {
  return JSON.stringify([raft.role, raft.term, raft.vote, raft.leader, raft.commit, raft.last, raft.progress()])
}

function isRefused(raft: Raft, from: NodeId, lie: RaftMessage): boolean {
  try {
    raft.receive(from, lie, 100)
    return false
  } catch (error) {
    if (isTroupeError(error, 'DATA_DAMAGED')) return true
    throw error
  }
}

describe('Raft with a peer that lies', () => {
  test.each([
    ['follower', follower],
    ['leader', leader],
  ])(
    'a %s of a Raft group keeps its invariants whatever a faulty peer sends, and a message that it refuses changes nothing',
    { tags: 'long' },
    async (_, make) => {
      await fc.assert(
        fc.property(fc.array(fc.tuple(fc.constantFrom(b, c), message), { minLength: 1, maxLength: 12 }), (said) => {
          const raft = make()
          for (const [from, lie] of said) {
            const before = state(raft)
            const after = isRefused(raft, from, lie) ? state(raft) : before
            expect(after).toBe(before)
            settle(raft)
          }
          expect(raft.term).toBeLessThan(2 ** 26)
        }),
        { numRuns: 1500 },
      )
    },
  )

  const seen: readonly (readonly [string, () => Raft, RaftMessage])[] = [
    [
      'a reply with a term that is far too high',
      follower,
      { type: 'heartbeat-reply', term: Number.MAX_SAFE_INTEGER, round: 0, commit: 0 },
    ],
    ['an acknowledgement of entries that were not sent', leader, reply({ accepted: true, match: 7 })],
    ["a commit index beyond the leader's log", leader, reply({ commit: 7 })],
    [
      'the confirmation of a read round that has not started',
      leader,
      { type: 'heartbeat-reply', term: 3, round: 1, commit: 0 },
    ],
    ['a heartbeat from a second leader of the term', leader, { type: 'heartbeat', term: 3, commit: 0, round: 0 }],
    [
      'a commit index that the follower has not confirmed',
      matchedFollower,
      { type: 'heartbeat', term: 2, commit: 6, round: 0 },
    ],
    ['an entry of a later term than its leader', follower, append([3])],
    ['entries whose terms decrease', follower, append([2, 1])],
    [
      'a candidate that already has entries of the term it campaigns for',
      follower,
      { type: 'vote', term: 3, last: { index: 9, term: 3 }, transfer: true },
    ],
  ]
  test.each(seen)('a replica refuses %s as DATA_DAMAGED', (_, make, lie) => {
    const raft = make()
    expect(() => raft.receive(b, lie, 100)).toThrow(expect.objectContaining({ code: 'DATA_DAMAGED' }))
  })

  test('if a replica knows the leader of a term, it refuses another node that claims to lead in the same term', () => {
    const raft = follower()
    raft.receive(b, { type: 'heartbeat', term: 2, commit: 0, round: 0 }, 100)
    expect([raft.mayLead(b, 2), raft.mayLead(c, 2), raft.mayLead(c, 3), raft.mayLead(c, 1)]).toEqual([
      true,
      false,
      true,
      false,
    ])
    expect(() => raft.receive(c, append([]), 100)).toThrow('term 2 already has another leader')
  })
})

function reply(change: object): RaftMessage {
  const nothing = { accepted: false, match: 0, refused: 0, matchTerm: 0, commit: 0 }
  return { type: 'append-reply', term: 3, ...nothing, ...change }
}

function append(terms: readonly number[]): RaftMessage {
  const sent = terms.map((at, place) => ({ index: place + 1, term: at, kind: 'empty' as const, payload: NOTHING }))
  return { type: 'append', term: 2, previous: ORIGIN, entries: sent, commit: 0 }
}
