import { expect, test } from 'vitest'
import { PeerLink, WAITING_BYTES } from '../../../../src/api/link/link.ts'

/** A peer that takes `room` messages, and notes the first byte of each. */
function peerWith(room: number) {
  const peer = {
    id: 'other',
    info: new Uint8Array(0),
    room,
    got: [] as (number | undefined)[],
    send: (bytes: Uint8Array): boolean => peer.got.length < peer.room && peer.got.push(bytes[0]) > 0,
  }
  return peer
}

test('a link keeps copies of the messages for which its peer has no room, and sends them in order', () => {
  const [link, peer, reused] = [new PeerLink(), peerWith(1), new Uint8Array(1)]
  const post = (byte: number): void => link.post(reused.fill(byte))
  post(1)
  link.open(peer)
  post(2)
  post(3)
  expect(peer.got).toEqual([1])
  peer.room = 4
  post(4)
  link.advance()
  expect(peer.got).toEqual([1, 2, 3, 4])
})

test('a full link has room only for short replies, until its peer has received more', () => {
  const [link, peer] = [new PeerLink(), peerWith(0)]
  const room = (): boolean[] => [link.hasRoom, ...[4096, 4097].map((size) => link.hasRoomFor(new Uint8Array(size)))]
  link.open(peer)
  link.post(new Uint8Array(WAITING_BYTES))
  expect(room()).toEqual([false, true, false])
  peer.room = 1
  link.advance()
  expect(room()).toEqual([true, true, true])
})

test('a link that closes drops its waiting messages, so that the next peer gets none of them', () => {
  const [link, next] = [new PeerLink(), peerWith(9)]
  link.open(peerWith(0))
  link.post(new Uint8Array(WAITING_BYTES))
  link.close()
  expect([link.isOpen, link.hasRoom]).toEqual([false, true])
  link.open(next)
  expect(next.got).toEqual([])
})

test('a link hands out each open call once: for its reply, or for the loss of the other program', () => {
  const link = new PeerLink<string, never>()
  for (const [number, call] of ['a', 'b', 'c'].entries()) link.sent.set(number, call)
  expect([link.takeSent(1), link.takeSent(1)]).toEqual(['b', undefined])
  expect([link.takeAllSent(), link.takeSent(0)]).toEqual([['a', 'c'], undefined])
})
