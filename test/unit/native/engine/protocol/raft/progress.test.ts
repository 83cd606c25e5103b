import { describe, expect, test } from 'vitest'
import type { NodeId } from '../../../../../../src/base/identity.ts'
import { RaftLog } from '../../../../../../src/native/engine/protocol/raft/log.ts'
import { Progress } from '../../../../../../src/native/engine/protocol/raft/progress.ts'

const peerAt = (next: number): Progress => new Progress('b' as NodeId, next, 0)

function replicating(match: number, next: number): Progress {
  const peer = peerAt(match + 1)
  peer.accept(match, 0)
  peer.next = next
  return peer
}

describe('Progress', () => {
  test('when a follower accepts the entries with which the leader probes its log, the leader goes on with the next ones', () => {
    const peer = peerAt(8)
    expect(peer.accept(5, 1)).toBe(true)
    expect([peer.state, peer.match, peer.next]).toEqual(['replicate', 5, 6])
  })

  test('when a follower acknowledges some entries, the leader does not send the entries after them a second time', () => {
    const peer = replicating(5, 20)
    peer.accept(9, 1)
    expect([peer.match, peer.next]).toEqual([9, 20])
  })

  test('a late acknowledgement of a follower does not lower the index up to which it has confirmed the log', () => {
    const peer = replicating(9, 20)
    expect(peer.accept(5, 1)).toBe(false)
    expect(peer.match).toBe(9)
  })

  test("a leader ignores a follower's refusal of entries that the follower has already confirmed, and a refusal that is late", () => {
    const peer = replicating(9, 20)
    expect(peer.refuse(9, 3)).toBe(false)
    expect(peer.refuse(15, 11)).toBe(true)
    expect([peer.state, peer.next]).toEqual(['probe', 12])
    expect(peer.refuse(15, 10)).toBe(false)
    expect(peer.refuse(11, 2)).toBe(true)
    expect(peer.next, 'the next probe starts after the confirmed entries').toBe(10)
  })

  test('when a follower refuses entries, the leader tries again from a lower index', () => {
    const peer = peerAt(8)
    peer.refuse(7, 99)
    expect(peer.next).toBe(7)
  })

  test('after it has sent a snapshot, a leader sends further entries only when the follower has confirmed the whole snapshot', () => {
    const peer = peerAt(3)
    peer.awaitSnapshot(10)
    peer.accept(4, 1)
    expect(peer.state).toBe('snapshot')
    peer.accept(10, 2)
    expect([peer.state, peer.next]).toEqual(['replicate', 11])
  })

  test('after a lost connection, a leader begins to send again after the last entry that the follower has confirmed', () => {
    const peer = replicating(5, 20)
    peer.disconnect(1)
    expect([peer.state, peer.next, peer.connected, peer.heardAt]).toEqual(['probe', 6, false, -Infinity])
  })

  test('`inflightBytes` is the size of the entries that the leader has sent and the follower has not confirmed', () => {
    const log = new RaftLog(
      { index: 0, term: 0 },
      Array.from({ length: 20 }, () => ({ term: 1, size: 7 })),
    )
    expect(replicating(5, 9).inflightBytes(log)).toBe(21)
    expect(replicating(5, 6).inflightBytes(log)).toBe(0)
  })
})
