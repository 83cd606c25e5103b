import { expect, test } from 'vitest'
import { ByteReader, ByteWriter } from '../../../../../src/base/binary/bytes.ts'
import { ASK } from '../../../../../src/native/client/route/body.ts'
import { Link, type LinkHandler } from '../../../../../src/native/client/route/link.ts'
import { type Asked, Operation } from '../../../../../src/native/client/route/operation.ts'
import { FRAME, OPERATION, REPLY, readRequest, writeReply } from '../../../../../src/native/format/wire/request.ts'
import { VirtualTime } from '../world.ts'

const IGNORED = (): void => {}
const HANDLER: LinkHandler = {
  leaving: IGNORED,
  received: IGNORED,
  answered: (operation) => operation.recall(),
  notAnswered: IGNORED,
  topology: IGNORED,
  silent: IGNORED,
  closed: IGNORED,
}

/** Makes bursts of so many short calls, each after the answers to the last. Returns the calls in each frame of the last burst. */
async function framesOf(bursts: readonly number[], isInProcess = true, asked: Asked = {}): Promise<number[]> {
  const time = new VirtualTime()
  const frames: number[][] = []
  let receive: (frame: Uint8Array) => void = IGNORED
  const send = (frame: Uint8Array): boolean => {
    const ids: number[] = []
    for (const reader = new ByteReader(frame, 1); reader.remaining > 0;) {
      const { id, operation } = readRequest(reader)
      if (operation === OPERATION.query) ids.push(id)
    }
    return frames.push(ids) > 0
  }
  const onFrame = (handler: typeof receive): void => {
    receive = handler
  }
  const ports = { clock: time, scheduler: time, isInProcess, handler: HANDLER, others: () => [], pingChecks: () => 1 }
  const link = new Link('n1', { send, onFrame, onClose: IGNORED, close: IGNORED }, ports)
  for (const calls of bursts) {
    const replies = new ByteWriter()
    replies.u8(FRAME.replies)
    for (const id of frames.splice(0).flat()) writeReply(replies, id, REPLY.answered, new Uint8Array(0))
    receive(replies.take())
    for (let at = 0; at < calls; at++) link.send(new Operation(ASK, { shard: 0, ...asked }))
    await time.settle()
  }
  return frames.map(({ length }) => length)
}

test('a program sends many short calls to its own engine in two frames, so that both threads have work', async () => {
  expect(await framesOf([256, 256])).toEqual([128, 128])
})

test('the frames stay large while some of the calls are with the application', async () => {
  expect(await framesOf([256, 128, 128])).toEqual([112, 16])
})

test('the frames of a sudden burst double in size', async () => {
  expect(await framesOf([1, 1000])).toEqual([32, 32, 64, 128, 256, 488])
})

test('a program sends few short calls, or those for another process, in one frame', async () => {
  expect([await framesOf([20, 20]), await framesOf([256, 256], false)]).toEqual([[20], [256]])
})

test('the bundles of all shards share a frame unless they are full or large', async () => {
  const bundles = (calls: number, bytes: number): Promise<number[]> => {
    const parts = Array.from({ length: calls }, () => new Operation(ASK, {}))
    return framesOf([16, 16], false, { parts, callers: parts, value: new Uint8Array(bytes) })
  }
  expect(await bundles(16, 5000)).toEqual([16])
  expect(await bundles(32, 5000)).toEqual([8, 8])
  expect(await bundles(16, 10_000)).toEqual([13, 3])
})
