import { describe, expect, test } from 'vitest'
import type { NodeId } from '../../../../../../src/base/identity.ts'
import { SeededRandom } from '../../../../../../src/base/random.ts'
import {
  DEFAULT_LIMITS,
  DEFAULT_TIMING,
  type RaftStart,
} from '../../../../../../src/native/engine/protocol/raft/config.ts'
import type { RaftMessage } from '../../../../../../src/native/engine/protocol/raft/message.ts'
import { Raft } from '../../../../../../src/native/engine/protocol/raft/raft.ts'
import { PENDING_READS } from '../../../../../../src/native/engine/protocol/raft/read.ts'
import { RaftCluster } from './scenario/raft-cluster.ts'

const [a, b, c] = ['a', 'b', 'c'] as unknown as [NodeId, NodeId, NodeId]

/** How late a follower hears of a commit at most. */
const COMMIT_DELAY_MS = 60

function start(change: Partial<RaftStart> = {}): Raft {
  return new Raft({
    self: a,
    configuration: { incoming: [a, b, c], outgoing: [], learners: [] },
    term: 0,
    vote: undefined,
    snapshot: { index: 0, term: 0 },
    log: [],
    timing: DEFAULT_TIMING,
    limits: DEFAULT_LIMITS,
    random: new SeededRandom(1),
    liveness: { lastHeard: () => -Infinity },
    now: 0,
    ...change,
  })
}

const payload = (size: number): Uint8Array => new Uint8Array(size)

function leading(options: ConstructorParameters<typeof RaftCluster>[0] = { voters: ['a', 'b', 'c'] }): RaftCluster {
  const cluster = new RaftCluster(options)
  cluster.submit('a', { type: 'campaign' })
  settle(cluster)
  cluster.advance(500, () => settle(cluster))
  expect(cluster.leaders).toEqual(['a'])
  return cluster
}

function settle(cluster: RaftCluster): void {
  while (cluster.network.length > 0) cluster.deliver(0)
}

describe('Raft', () => {
  test('a new replica waits for one to two election timeouts before it becomes a candidate', () => {
    for (let seed = 1; seed <= 50; seed++) {
      const raft = start({ random: new SeededRandom(seed) })
      expect(raft.takeReady()).toBeUndefined()
      expect(raft.wakeAt).toBeGreaterThanOrEqual(1000)
      expect(raft.wakeAt).toBeLessThan(2000)
    }
  })

  test('a restarted replica continues with the term, vote and log that it has on disk', () => {
    const log = [1, 1, 3].map((term) => ({ term, size: 4 }))
    const raft = start({ term: 3, vote: b, snapshot: { index: 7, term: 1 }, log })
    expect([raft.role, raft.term, raft.vote, raft.commit, raft.persistedIndex]).toEqual(['follower', 3, b, 7, 10])
    expect([raft.first, raft.last, raft.termAt(8), raft.termAt(6)]).toEqual([
      { index: 7, term: 1 },
      { index: 10, term: 3 },
      1,
      undefined,
    ])
  })

  test('if the log of a replica ends before entries that it had confirmed, the replica reports that it has forgotten them', () => {
    const raft = start({ term: 3, log: [{ term: 3, size: 4 }] })
    const heard = (commit: number) => {
      raft.receive(b, { type: 'heartbeat', term: 3, commit, round: 0 }, 10)
      return raft.takeReady()?.events.filter(({ type }) => type === 'forgot')
    }
    expect(heard(1)).toEqual([])
    expect(heard(4)).toEqual([{ type: 'forgot', confirmed: 4, last: 1 }])
    expect(raft.commit).toBe(0)
  })

  test('if the log of a replica has another entry in the place of one that it had confirmed, the replica reports that it has forgotten the entry', () => {
    const raft = start({ term: 3, log: [1, 2].map((term) => ({ term, size: 4 })) })
    raft.receive(b, { type: 'heartbeat', term: 3, commit: 2, round: 0 }, 10)
    raft.receive(b, { type: 'append', term: 3, previous: { index: 2, term: 3 }, entries: [], commit: 2 }, 20)
    const forgotten = raft.takeReady()?.events.filter(({ type }) => type === 'forgot')
    expect(forgotten).toEqual([{ type: 'forgot', confirmed: 2, last: 2 }])
  })

  test('a restarted replica commits its old entries only after its log has been compared with that of the leader', () => {
    // The disk is an older copy: the replica had confirmed another second entry, of term 3.
    const raft = start({ term: 3, log: [1, 2].map((term) => ({ term, size: 4 })) })
    const heartbeat: RaftMessage = { type: 'heartbeat', term: 3, commit: 2, round: 0 }
    raft.receive(b, heartbeat, 10)
    expect(raft.commit).toBe(0)
    const entry = { index: 2, term: 3, kind: 'empty' as const, payload: payload(0) }
    raft.receive(b, { type: 'append', term: 3, previous: { index: 1, term: 1 }, entries: [entry], commit: 0 }, 20)
    raft.receive(b, heartbeat, 30)
    expect([raft.commit, raft.termAt(2)]).toEqual([2, 3])
  })

  test('a slow follower does not count as fresh after a snapshot, until the leader says what is committed since', () => {
    const raft = start({ term: 1, log: [{ term: 1, size: 4 }], liveness: { lastHeard: () => 10_000 } })
    const previous = { index: 1, term: 1 }
    raft.receive(b, { type: 'append', term: 1, previous, entries: [], commit: 1 }, 10)
    expect(raft.currentAt(1, 10_000)).toBe(10_000 - COMMIT_DELAY_MS)
    // The leader had committed more than the snapshot has when the follower got it.
    const position = { index: 40, term: 1 }
    const configuration = { incoming: [a, b, c], outgoing: [], learners: [] }
    raft.submit({ type: 'install-snapshot', from: b, term: 1, position, chain: 0, configuration }, 10_000)
    expect(raft.currentAt(40, 10_000)).toBeLessThan(10_000 - COMMIT_DELAY_MS)
    raft.receive(b, { type: 'append', term: 1, previous: position, entries: [], commit: 50 }, 10_000)
    expect(raft.currentAt(40, 10_000)).toBeLessThan(10_000 - COMMIT_DELAY_MS)
    expect(raft.currentAt(50, 10_000)).toBe(10_000 - COMMIT_DELAY_MS)
  })

  test.each([
    ['a snapshot', false],
    ['a snapshot that it had given up', true],
  ])('a leader tells a follower after %s what is committed, although no entry follows', (_, isGivenUp) => {
    const cluster = leading()
    cluster.crash('c')
    cluster.submit('a', { type: 'unreachable', node: c })
    cluster.submit('a', { type: 'propose', id: 1, payload: payload(4) })
    settle(cluster)
    const { last } = cluster.core('a')
    cluster.compact('a', last.index)
    cluster.restart('c')
    cluster.submit('a', { type: 'reachable', node: c })
    if (isGivenUp) cluster.submit('a', { type: 'snapshot-sent', to: c, delivered: false })
    cluster.advance(500, () => settle(cluster))
    const follower = cluster.core('c')
    expect(follower.first).toEqual(last)
    expect(follower.currentAt(last.index, cluster.now)).toBe(cluster.now - COMMIT_DELAY_MS)
  })

  test('a follower of an idle group counts as fresh again after it has wrongly given up on its leader', () => {
    const cluster = leading()
    cluster.submit('c', { type: 'unreachable', node: a })
    cluster.advance(2000, () => settle(cluster))
    const follower = cluster.core('c')
    expect(follower.currentAt(follower.commit, cluster.now)).toBe(cluster.now - COMMIT_DELAY_MS)
  })

  test('a replica that was restored from an old copy enters no term until all other voters have told it theirs', () => {
    const raft = start({ isOutdated: true })
    raft.receive(b, { type: 'pre-vote-reply', term: 7, granted: false }, 10)
    expect(raft.term).toBe(0)
    raft.receive(c, { type: 'pre-vote-reply', term: 9, granted: false }, 20)
    expect(raft.term).toBe(9)
  })

  test('a replica that was restored from an old copy keeps a vote that the copy has, unless another node is in a later term', () => {
    for (const [other, vote] of [
      [7, b],
      [8, a],
    ] as const) {
      const raft = start({ isOutdated: true, term: 7, vote: b })
      for (const voter of [b, c]) raft.receive(voter, { type: 'pre-vote-reply', term: other, granted: false }, 10)
      expect([raft.term, raft.vote]).toEqual([other, vote])
    }
  })

  test('a replica that was restored from an old copy also waits for the term of a node that has joined since', () => {
    const joined = 'd' as NodeId
    const raft = start({ isOutdated: true, nodes: () => [a, b, c, joined] })
    raft.wake(5)
    expect(raft.takeReady()?.messages.map(({ to }) => to)).toEqual([b, c, joined])
    for (const voter of [b, c]) raft.receive(voter, { type: 'pre-vote-reply', term: 7, granted: false }, 10)
    // The forgotten vote may have gone to the new node, which leads term 8.
    const entry = { index: 1, term: 7, kind: 'empty' as const, payload: payload(0) }
    const append: RaftMessage = {
      type: 'append',
      term: 7,
      previous: { index: 0, term: 0 },
      entries: [entry],
      commit: 0,
    }
    raft.receive(b, append, 20)
    expect([raft.term, raft.last.index]).toEqual([0, 0])
    raft.receive(joined, { type: 'pre-vote-reply', term: 8, granted: false }, 30)
    raft.receive(b, append, 40)
    expect([raft.term, raft.last.index]).toEqual([8, 0])
  })

  test('a replica that was restored from an old copy does not wait for a node that has left the cluster', () => {
    let nodes = [a, b, c, 'd' as NodeId]
    const raft = start({ isOutdated: true, nodes: () => nodes })
    for (const voter of [b, c]) raft.receive(voter, { type: 'pre-vote-reply', term: 7, granted: false }, 10)
    expect(raft.term).toBe(0)
    nodes = [a, b, c]
    raft.wake(2000)
    expect(raft.term).toBe(7)
  })

  test('a replica restored from an old copy votes for nobody until it has again all entries that it had confirmed', () => {
    const raft = start({ isOutdated: true })
    for (const voter of [b, c]) raft.receive(voter, { type: 'pre-vote-reply', term: 7, granted: false }, 10)
    raft.takeReady()
    raft.receive(b, { type: 'vote', term: 8, last: { index: 5, term: 7 }, transfer: false }, 5000)
    const ready = raft.takeReady()
    expect(ready?.messages).toEqual([{ to: b, message: { type: 'vote-reply', term: 8, granted: false } }])
    expect(ready?.messagesAfterPersist).toEqual([])
  })

  describe('a replica with damaged entries', () => {
    const damaged = () => start({ term: 4, log: [{ term: 1, size: 4 }], confirmed: { index: 5, term: 3 } })

    test.each([
      ['a candidate that lacks an entry', { index: 4, term: 3 }, false],
      ['a candidate that has everything', { index: 5, term: 3 }, true],
    ])(
      'a replica with damaged entries votes only for a candidate that has all entries which the replica had confirmed: %s',
      (_, last, granted) => {
        const raft = damaged()
        raft.receive(b, { type: 'vote', term: 8, last, transfer: false }, 5000)
        const ready = raft.takeReady()
        const [reply] = [...(ready?.messages ?? []), ...(ready?.messagesAfterPersist ?? [])]
        expect(reply).toEqual({ to: b, message: { type: 'vote-reply', term: 8, granted } })
      },
    )

    test('a replica with damaged entries does not become a candidate, even if the leader asks it to take over', () => {
      const raft = damaged()
      raft.wake(5000)
      raft.submit({ type: 'campaign' }, 5000)
      raft.receive(b, { type: 'timeout-now', term: 4 }, 5000)
      expect([raft.role, raft.term]).toEqual(['follower', 4])
    })

    test('a replica whose state is damaged gives up its leadership, and tells the others', () => {
      const cluster = leading()
      cluster.submit('a', { type: 'damaged' })
      expect(cluster.leaders).toEqual([])
      settle(cluster)
      cluster.advance(4000, () => settle(cluster))
      expect(['b', 'c']).toContain(cluster.leaders[0])
      expect(cluster.core('a').isRecovering).toBe(true)
    })
  })

  test('a vote is on disk before the reply that grants it is sent', () => {
    const raft = start()
    raft.receive(b, { type: 'vote', term: 5, last: { index: 0, term: 0 }, transfer: false }, 10)
    const ready = raft.takeReady()
    expect(ready?.writes).toEqual([{ type: 'hard-state', term: 5, vote: b }])
    expect(ready?.messages).toEqual([])
    expect(ready?.messagesAfterPersist).toEqual([{ to: b, message: { type: 'vote-reply', term: 5, granted: true } }])
  })

  test('a vote is written to disk although the replica enters a later term before the disk writes', () => {
    const raft = start()
    raft.receive(b, { type: 'vote', term: 5, last: { index: 0, term: 0 }, transfer: false }, 10)
    raft.receive(c, { type: 'pre-vote-reply', term: 6, granted: false }, 10)
    const ready = raft.takeReady()
    expect(ready?.messagesAfterPersist).toEqual([{ to: b, message: { type: 'vote-reply', term: 5, granted: true } }])
    expect(ready?.writes).toEqual([
      { type: 'hard-state', term: 5, vote: b },
      { type: 'hard-state', term: 6, vote: undefined },
    ])
  })

  test('a replica votes for one candidate a term, and grants it the same vote again', () => {
    const raft = start({ term: 5, vote: b })
    const vote: RaftMessage = { type: 'vote', term: 5, last: { index: 0, term: 0 }, transfer: false }
    raft.receive(c, vote, 10)
    raft.receive(b, vote, 10)
    const ready = raft.takeReady()
    expect(ready?.messages).toEqual([{ to: c, message: { type: 'vote-reply', term: 5, granted: false } }])
    expect(ready?.messagesAfterPersist).toEqual([{ to: b, message: { type: 'vote-reply', term: 5, granted: true } }])
    expect(ready?.writes).toEqual([])
  })

  test('a replica tells a leader whose term is over about the present term', () => {
    const raft = start({ term: 5 })
    raft.receive(b, { type: 'heartbeat', term: 4, commit: 0, round: 1 }, 10)
    expect(raft.takeReady()?.messages).toEqual([
      { to: b, message: { type: 'heartbeat-reply', term: 5, round: 0, commit: 0 } },
    ])
  })

  test('if a leader gets several proposals in one turn of the event loop, it sends them to each follower together and writes them at once', () => {
    const cluster = leading()
    const raft = cluster.core('a')
    for (let id = 0; id < 5; id++) {
      raft.submit({ type: 'propose', id, payload: payload(10) }, cluster.now)
    }
    const ready = raft.takeReady()
    const ranges = ready?.outputs.filter((output) => output.type === 'send-entries')
    expect(ranges?.map(({ from, until }) => [from, until])).toEqual([
      [2, 7],
      [2, 7],
    ])
    expect(ready?.writes.map((write) => (write.type === 'entries' ? write.entries.length : 0))).toEqual([5])
    expect(ready?.outputs.filter((output) => output.type === 'proposed')).toHaveLength(5)
    expect(raft.takeReady()).toBeUndefined()
  })

  test('all groups of a node send their heartbeats at the same moments, whenever they got their last proposals', () => {
    const beatOf = (at: number): number => {
      const cluster = leading()
      const raft = cluster.core('a')
      cluster.advance(at, () => settle(cluster))
      raft.submit({ type: 'propose', id: 1, payload: payload(1) }, cluster.now)
      raft.takeReady()
      return raft.wakeAt - cluster.now + at
    }
    const heartbeats = [100, 101, 123.5, 149].map(beatOf)
    expect(new Set(heartbeats).size).toBe(1)
  })

  test('the messages that a replica returns for a turn of the event loop stay the same when the replica continues', () => {
    const cluster = leading()
    const raft = cluster.core('a')
    const propose = (id: number) => raft.submit({ type: 'propose', id, payload: payload(1) }, cluster.now)
    propose(1)
    const ready = raft.takeReady()
    const before = structuredClone(ready)
    propose(2)
    raft.takeReady()
    expect(ready).toEqual(before)
  })

  test('a follower refuses a proposal and names the leader', () => {
    const cluster = leading()
    cluster.submit('b', { type: 'propose', id: 7, payload: payload(1) })
    expect(cluster.machine('b').outputs.at(-1)).toEqual({ type: 'refused', id: 7, reason: 'not-leader', leader: a })
  })

  test('if an entry is replaced while it is written to disk, the end of this write does not confirm the new entry', () => {
    const raft = start({ term: 1, log: [{ term: 1, size: 1 }] })
    const append = (term: number, index: number): RaftMessage => ({
      type: 'append',
      term,
      previous: { index: 1, term: 1 },
      entries: [{ index, term, kind: 'command', payload: payload(1) }],
      commit: 0,
    })
    raft.receive(b, append(2, 2), 1)
    raft.takeReady()
    raft.receive(c, append(3, 2), 2)
    raft.takeReady()
    raft.persisted({ index: 2, term: 2, currentTerm: 2 })
    expect(raft.persistedIndex).toBe(1)
    raft.persisted({ index: 2, term: 3, currentTerm: 3 })
    expect(raft.persistedIndex).toBe(2)
  })

  test('a replica that is the only voter leads only once its vote for itself is on disk', () => {
    const raft = start({ configuration: { incoming: [a], outgoing: [], learners: [] }, term: 1 })
    raft.submit({ type: 'campaign' }, 1)
    expect(raft.takeReady()?.writes).toEqual([{ type: 'hard-state', term: 2, vote: a }])
    // An earlier write completes first.
    raft.persisted({ index: 0, term: 0, currentTerm: 1 })
    expect([raft.role, raft.term]).toEqual(['candidate', 2])
    raft.persisted({ index: 0, term: 0, currentTerm: 2 })
    expect([raft.role, raft.term]).toEqual(['leader', 2])
  })

  test('a learner that lacks a long log of small entries gets 128 of them at a time, and two more for each new entry', () => {
    const log = Array.from({ length: 5000 }, () => ({ term: 1, size: 10 }))
    const raft = start({ configuration: { incoming: [a], outgoing: [], learners: [b] }, term: 1, log })
    raft.submit({ type: 'campaign' }, 1)
    raft.takeReady()
    raft.persisted({ index: 5000, term: 1, currentTerm: 2 })
    raft.takeReady()
    const sentAfter = (reply: { accepted: boolean; match: number; refused: number }): readonly number[][] => {
      raft.receive(b, { type: 'append-reply', term: 2, matchTerm: 0, commit: 0, ...reply }, 2)
      const outputs = raft.takeReady()?.outputs ?? []
      return outputs.flatMap((output) => (output.type === 'send-entries' ? [[output.from, output.until]] : []))
    }
    expect(sentAfter({ accepted: false, match: 0, refused: 5000 })).toEqual([[1, 129]])
    expect(sentAfter({ accepted: true, match: 128, refused: 0 })).toEqual([[129, 257]])
    raft.submit({ type: 'propose', id: 1, payload: Uint8Array.of(1) }, 3)
    expect(raft.takeReady()?.outputs).toContainEqual(expect.objectContaining({ from: 257, until: 259 }))
  })

  test('a candidate whose own vote is not on disk yet does not start another election', () => {
    const raft = start({ configuration: { incoming: [a], outgoing: [], learners: [] } })
    raft.submit({ type: 'campaign' }, 1)
    raft.takeReady()
    for (let times = 0; times < 3; times++) {
      const due = raft.wakeAt
      raft.wake(due)
      raft.takeReady()
      expect([raft.role, raft.term]).toEqual(['candidate', 1])
      expect(raft.wakeAt).toBeGreaterThan(due)
    }
  })

  test("when a follower installs a snapshot, it keeps its log if that contains the snapshot's last entry, and otherwise drops the log", () => {
    const log = [1, 1, 1].map((term) => ({ term, size: 1 }))
    const raft = start({ term: 1, log })
    const configuration = raft.configuration
    raft.submit(
      { type: 'install-snapshot', from: b, term: 1, position: { index: 2, term: 1 }, chain: 7, configuration },
      1,
    )
    const ready = raft.takeReady()
    expect(ready?.writes).toEqual([])
    expect(ready?.outputs.map((output) => output.type)).toEqual(['leadership', 'commit'])
    expect([raft.commit, raft.last.index]).toEqual([2, 3])
    raft.submit(
      { type: 'install-snapshot', from: b, term: 1, position: { index: 9, term: 1 }, chain: 7, configuration },
      2,
    )
    expect(raft.takeReady()?.writes).toEqual([{ type: 'snapshot', position: { index: 9, term: 1 }, chain: 7 }])
    expect([raft.commit, raft.first, raft.last.index]).toEqual([9, { index: 9, term: 1 }, 9])
  })

  test('a replica ignores a snapshot from the leader of an earlier term', () => {
    const raft = start({ term: 4 })
    const configuration = raft.configuration
    raft.submit(
      { type: 'install-snapshot', from: b, term: 3, position: { index: 9, term: 1 }, chain: 7, configuration },
      1,
    )
    expect([raft.takeReady(), raft.commit]).toEqual([undefined, 0])
  })

  test('compaction of a Raft log keeps the entries that are not committed', () => {
    const cluster = leading()
    cluster.core('a').submit({ type: 'compact', upTo: { index: 99, term: 1 } }, cluster.now)
    expect(cluster.core('a').first.index).toBe(cluster.core('a').commit)
  })

  test('if too many reads wait for a leader, further ones are refused as overloaded', () => {
    const cluster = leading()
    cluster.cut('b', 'a')
    cluster.cut('c', 'a')
    for (let id = 0; id <= PENDING_READS; id++) cluster.submitLater('a', { type: 'read', id })
    cluster.flush('a')
    const refused = cluster.machine('a').outputs.filter((output) => output.type === 'refused')
    expect(refused).toEqual([{ type: 'refused', id: PENDING_READS, reason: 'overloaded', leader: a }])
  })

  test('if a leader has lost the connection to a follower, it sends nothing until it hears from the follower again', () => {
    const cluster = leading()
    cluster.crash('c')
    cluster.submit('a', { type: 'unreachable', node: c })
    cluster.submit('a', { type: 'propose', id: 1, payload: payload(1) })
    const toC: string[] = []
    const watch = () => {
      toC.push(...cluster.network.filter(({ to }) => to === 'c').map(({ message }) => message.type))
      settle(cluster)
    }
    cluster.advance(10_000, watch)
    expect(toC).toEqual([])
    cluster.restart('c')
    cluster.advance(3000, watch)
    expect(cluster.core('c').commit).toBe(cluster.core('a').commit)
  })
})
