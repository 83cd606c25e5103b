import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { AssertionError } from '../../../../../../src/base/assert.ts'
import type { NodeId } from '../../../../../../src/base/identity.ts'
import {
  checkVoters,
  committedIndex,
  countVotes,
  isVoter,
} from '../../../../../../src/native/engine/protocol/raft/quorum.ts'

const nodes = (...names: string[]) => names as NodeId[]
const abc = { incoming: nodes('a', 'b', 'c'), outgoing: [] }
const joint = { incoming: nodes('a', 'b', 'c'), outgoing: nodes('c', 'd', 'e') }

const indexes = fc.array(fc.nat(20), { minLength: 1, maxLength: 9 })
const answers = fc.array(fc.constantFrom(true, false, undefined), { minLength: 1, maxLength: 9 })
const named = (count: number) => Array.from({ length: count }, (_, at) => `n${at}` as NodeId)

describe('committedIndex', () => {
  test('the committed index of a Raft group is the highest index that a majority of its voters has stored', () => {
    expect(committedIndex(abc, (voter) => ({ a: 9, b: 7, c: 2 })[voter as string] ?? 0)).toBe(7)
  })

  test('while a Raft group changes its members, a majority of the old and one of the new voters must have an entry before it is committed', () => {
    expect(committedIndex(joint, (voter) => ({ a: 9, b: 9, c: 1, d: 4, e: 0 })[voter as string] ?? 0)).toBe(1)
  })

  test('no index above the committed one is stored by a majority', async () => {
    await fc.assert(
      fc.property(indexes, (reached) => {
        const voters = named(reached.length)
        const committed = committedIndex(
          { incoming: voters, outgoing: [] },
          (voter) => reached[voters.indexOf(voter)] ?? 0,
        )
        const holders = reached.filter((index) => index >= committed).length
        const holdersOfMore = reached.filter((index) => index > committed).length
        expect(holders * 2).toBeGreaterThan(reached.length)
        expect(holdersOfMore * 2).toBeLessThanOrEqual(reached.length)
      }),
    )
  })

  test('while a Raft group changes its members, the committed index is the lower one of those of its two sets of voters', async () => {
    await fc.assert(
      fc.property(indexes, indexes, (one, other) => {
        const incoming = named(one.length)
        const outgoing = other.map((_, at) => `m${at}` as NodeId)
        const reached = (voter: NodeId) => one[incoming.indexOf(voter)] ?? other[outgoing.indexOf(voter)] ?? 0
        const apart = [incoming, outgoing].map((voters) => committedIndex({ incoming: voters, outgoing: [] }, reached))
        expect(committedIndex({ incoming, outgoing }, reached)).toBe(Math.min(...apart))
      }),
    )
  })
})

describe('countVotes', () => {
  test('an election is undecided until a majority has granted or refused its vote', () => {
    expect(countVotes(abc, (voter) => (voter === 'a' ? true : undefined))).toBe('pending')
  })

  test('an election is lost as soon as a majority has become impossible', () => {
    expect(countVotes(abc, (voter) => (voter === 'a' ? undefined : false))).toBe('lost')
  })

  test('while a Raft group changes its members, a candidate needs a majority of the old and one of the new voters', () => {
    expect(countVotes(joint, (voter) => voter !== 'd' && voter !== 'e')).toBe('lost')
    expect(countVotes(joint, (voter) => (voter < 'd' ? true : undefined))).toBe('pending')
    expect(countVotes(joint, (voter) => (voter < 'e' ? true : undefined))).toBe('won')
  })

  test('once an election is decided, further votes do not change its result', async () => {
    await fc.assert(
      fc.property(answers, (votes) => {
        const voters = { incoming: named(votes.length), outgoing: [] }
        const count = (missing: boolean | undefined) =>
          countVotes(voters, (voter) => votes[voters.incoming.indexOf(voter)] ?? missing)
        const now = count(undefined)
        expect([count(true), count(false)]).toEqual(now === 'pending' ? ['won', 'lost'] : [now, now])
      }),
    )
  })
})

describe('voters', () => {
  test('while a Raft group changes its members, both the old and the new voters vote', () => {
    expect(nodes('a', 'c', 'e', 'f').map((node) => isVoter(joint, node))).toEqual([true, true, true, false])
  })

  test('a group needs at least one voter, and no voter may be listed twice', () => {
    expect(() => checkVoters({ incoming: [], outgoing: nodes('a') })).toThrow(AssertionError)
    expect(() => checkVoters({ incoming: nodes('a', 'a'), outgoing: [] })).toThrow(AssertionError)
  })
})
