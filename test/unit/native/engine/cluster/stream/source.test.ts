import { describe, expect, test } from 'vitest'
import { ByteReader } from '../../../../../../src/base/binary/bytes.ts'
import { Source } from '../../../../../../src/native/engine/cluster/stream/source.ts'
import { REPLY, type Reply, readReply } from '../../../../../../src/native/format/wire/request.ts'

const MEBIBYTE = 1024 * 1024

/** A source whose channel has room for this many bytes. */
function sourceWith(room: number): { readonly source: Source; readonly frames: Uint8Array[] } {
  const frames: Uint8Array[] = []
  let left = room
  const send = (frame: Uint8Array): boolean => {
    if (frame.length > left) return false
    left -= frame.length
    frames.push(frame.slice())
    return true
  }
  return { source: new Source(false, send, []), frames }
}

function repliesOf(frames: readonly Uint8Array[]): Reply[] {
  const replies: Reply[] = []
  for (const frame of frames) {
    const reader = new ByteReader(frame, 1)
    while (reader.remaining > 0) replies.push(readReply(reader))
  }
  return replies
}

describe('a source', () => {
  test('the replies of one turn of the event loop leave in order, in frames of less than 3 MiB', {
    tags: 'long',
  }, () => {
    const { source, frames } = sourceWith(Number.POSITIVE_INFINITY)
    for (let id = 1; id <= 40; id++) source.reply(id, REPLY.answered, new Uint8Array(MEBIBYTE).fill(id))
    expect(source.flush()).toBe(true)
    expect(Math.max(...frames.map(({ length }) => length))).toBeLessThan(3 * MEBIBYTE)
    const replies = repliesOf(frames)
    expect(replies.map(({ id, bytes }) => [id, bytes[0], bytes.length])).toEqual(
      Array.from({ length: 40 }, (_, at) => [at + 1, at + 1, MEBIBYTE]),
    )
  })

  test('if the connection to a client is full, long answers are replaced by a request to ask again, and short ones are sent', {
    tags: 'long',
  }, () => {
    const { source, frames } = sourceWith(16 * MEBIBYTE)
    for (let id = 1; id <= 40; id++) source.reply(id, REPLY.answered, new Uint8Array(id % 2 === 0 ? 11 : MEBIBYTE))
    expect(source.flush()).toBe(true)
    const replies = repliesOf(frames)
    expect(replies.map(({ id }) => id)).toEqual(Array.from({ length: 40 }, (_, at) => at + 1))
    expect(replies.filter(({ id, status }) => id % 2 === 0 && status !== REPLY.answered)).toEqual([])
    const long = replies.filter(({ id }) => id % 2 === 1)
    const answered = long.filter(({ status, bytes }) => status === REPLY.answered && bytes.length === MEBIBYTE)
    expect(answered.length).toBeGreaterThan(12)
    expect(long.filter(({ status }) => status === REPLY.leaderLost)).toHaveLength(20 - answered.length)
  })

  test('while the connection to a client is full, replies wait and streams pause; afterwards the replies are sent in order', () => {
    const sent: Uint8Array[] = []
    let hasRoom = false
    const source = new Source(false, (frame) => hasRoom && sent.push(frame.slice()) > 0, [])
    for (let turn = 1; turn <= 3; turn++) {
      source.reply(turn, REPLY.event, new Uint8Array(11))
      expect([source.flush(), source.isCongested]).toEqual([true, true])
    }
    hasRoom = true
    source.reply(4, REPLY.event, new Uint8Array(11))
    expect([source.flush(), source.isCongested]).toEqual([true, false])
    expect(repliesOf(sent).map(({ id }) => id)).toEqual([1, 2, 3, 4])
  })

  test('a short reply does not overtake an earlier long one that waits for room', () => {
    const sent: Uint8Array[] = []
    let room = 0
    const source = new Source(false, (frame) => frame.length <= room && sent.push(frame.slice()) > 0, [])
    for (const [id, length, roomThen] of [
      [1, 500, 0],
      [2, 11, 100],
    ] as const) {
      room = roomThen
      source.reply(id, REPLY.event, new Uint8Array(length))
      source.flush()
    }
    expect(sent).toEqual([])
    room = 1000
    source.flush()
    expect(repliesOf(sent).map(({ id }) => id)).toEqual([1, 2])
  })

  test('the waiting replies of a closed connection are dropped', () => {
    const source = new Source(false, () => false, [])
    source.reply(1, REPLY.event, new Uint8Array(11))
    source.flush()
    source.close()
    expect([source.flush(), source.isCongested]).toEqual([true, false])
  })

  test('a node disconnects a client that does not read its replies once too many of them wait', () => {
    const sent: Uint8Array[] = []
    let hasRoom = false
    const source = new Source(false, (frame) => hasRoom && sent.push(frame.slice()) > 0, [])
    for (let id = 1; id <= 20; id++) source.reply(id, REPLY.event, new Uint8Array(MEBIBYTE))
    hasRoom = true
    source.reply(21, REPLY.event, new Uint8Array(11))
    expect([source.flush(), source.flush(), sent]).toEqual([false, false, []])
  })
})
