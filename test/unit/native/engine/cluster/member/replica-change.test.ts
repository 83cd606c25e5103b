import { describe, expect, test } from 'vitest'
import type { NodeId } from '../../../../../../src/base/identity.ts'
import { isSettled, nextChange } from '../../../../../../src/native/engine/cluster/member/replica-change.ts'

const nodes = (names: string) => names.split(' ').filter((name) => name !== '') as NodeId[]
const group = (voters: string, learners = '', outgoing = '') => ({
  incoming: nodes(voters),
  outgoing: nodes(outgoing),
  learners: nodes(learners),
})

interface Health {
  readonly ready?: string
  readonly lost?: string
  readonly stopping?: string
}

/** The next change as text: the voters, then the learners. */
function next(present: ReturnType<typeof group>, wanted: string, health: Health = {}) {
  const { ready = '', lost = '', stopping = '' } = health
  const change = nextChange(
    present,
    { voters: nodes(wanted), learners: [] },
    {
      hasCaughtUp: (node) => nodes(ready).includes(node),
      isAlive: (node) => !nodes(lost).includes(node),
      stopping: nodes(stopping),
      leader: 'a' as NodeId,
    },
  )
  return change && `${change.voters.toSorted().join(' ')} | ${change.learners.toSorted().join(' ')}`
}

describe('the next change of the members of a group', () => {
  test('a new replica first follows the log without a vote, and gets the vote of a leaving replica once it has caught up', () => {
    expect(next(group('a b c'), 'a b d')).toBe('a b c | d')
    expect(next(group('a b c', 'd'), 'a b d')).toBeUndefined()
    expect(next(group('a b c', 'd'), 'a b d', { ready: 'd' })).toBe('a b d | ')
  })

  test('a group moves one vote at a time, and begins with the vote of a lost node', () => {
    expect(next(group('a b c', 'd e'), 'a d e', { ready: 'd e', lost: 'c' })).toBe('a b d | e')
    expect(next(group('a b d', 'e'), 'a d e', { ready: 'e' })).toBe('a d e | ')
  })

  test('the votes of stopping nodes move at once, and that of the leader after them', () => {
    const health = { ready: 'd e f', stopping: 'a b c' }
    expect(next(group('a b c', 'd e f'), 'd e f', health)).toBe('a d e | f')
    expect(next(group('a d e', 'f'), 'd e f', health)).toBe('d e f | ')
    expect(next(group('a b c', 'd e f'), 'd e f', { ...health, ready: 'e' })).toBe('a c e | d f')
  })

  test('a group grows to an odd number of voters, because an even one survives no more failures', () => {
    expect(next(group('a', 'b c'), 'a b c', { ready: 'b' })).toBeUndefined()
    expect(next(group('a', 'b c'), 'a b c', { ready: 'b c' })).toBe('a b c | ')
    expect(next(group('a', 'b'), 'a b', { ready: 'b' })).toBeUndefined()
    expect(next(group('a b', 'c'), 'a b c', { ready: 'c' })).toBe('a b c | ')
  })

  test('a replica loses its vote without a replacement only if no other node is to get a vote', () => {
    expect(next(group('a b c'), 'a b', { lost: 'c' })).toBe('a b | ')
    expect(next(group('a b c', 'd'), 'a b d', { lost: 'c' })).toBeUndefined()
  })

  test('a group takes no vote away while so few of the other voters answer that it would lose its majority', () => {
    expect(next(group('a b c'), 'a c', { lost: 'c' })).toBeUndefined()
    expect(next(group('a b'), 'a', { lost: 'a' })).toBeUndefined()
  })

  test('a Raft group begins no change of its members while an earlier one is under way, or when it has the planned members already', () => {
    expect(next(group('a b d', '', 'a b c'), 'a b c')).toBeUndefined()
    expect(next(group('a b c'), 'c b a')).toBeUndefined()
    expect(isSettled(group('a b c'), { voters: nodes('c b a'), learners: [] })).toBe(true)
    expect(isSettled(group('a b c', 'd'), { voters: nodes('a b d'), learners: [] })).toBe(false)
    expect(isSettled(group('a', 'b'), { voters: nodes('a b'), learners: [] })).toBe(true)
  })
})
