import { expect, test } from 'vitest'
import { ByteWriter } from '../../../../../src/base/binary/bytes.ts'
import { TroupeError } from '../../../../../src/base/error.ts'
import { SeededRandom } from '../../../../../src/base/random.ts'
import { ResultWaits } from '../../../../../src/native/client/queue/results.ts'
import type { StreamSink } from '../../../../../src/native/client/route/link.ts'
import type { Router } from '../../../../../src/native/client/route/router.ts'
import { encodeChange } from '../../../../../src/native/format/command/change.ts'
import { COMMAND } from '../../../../../src/native/format/command/command.ts'
import { resultKey } from '../../../../../src/native/format/command/queue.ts'
import { writeWatchEvent } from '../../../../../src/native/format/wire/request.ts'
import { VirtualTime } from '../world.ts'

const COMPACTED = new ByteWriter()
writeWatchEvent(COMPACTED, { type: 'compacted', through: 1, changes: new Uint8Array(0) })

/** How a watch of results can end: its shard has too many watches, or no longer keeps the changes. */
const ENDS: readonly [why: string, end: (sink: StreamSink) => void][] = [
  ['refused', (sink) => sink.lost(new TroupeError('OVERLOADED', 'too many watches'))],
  ['compacted', (sink) => sink.event(COMPACTED.take())],
]

function begin() {
  const time = new VirtualTime()
  const sinks: StreamSink[] = []
  const ended: unknown[] = []
  const stream = (_request: unknown, sink: StreamSink) => sinks.push(sink)
  const link = { stream, end: (id: unknown) => ended.push(id), credit: () => {} }
  const router = {
    clock: time,
    scheduler: time,
    random: new SeededRandom(1),
    subscribers: new Set(),
    onReady: (ready: (shards: readonly number[]) => void) => ready([0]),
    linkTo: () => link,
  } as unknown as Router
  return { time, sinks, ended, results: new ResultWaits(router) }
}

test('one request after another needs one watch and one look, and a message without a result still ends', async () => {
  const { time, sinks, ended, results } = begin()
  const looks: number[] = []
  const wait = (number: number, state: string) => {
    const inspect = async () => {
      looks.push(number)
      return { state } as never
    }
    return results.wait({ queue: 'q', shard: 0, number, id: `0.${number}`, inspect }, {})
  }
  const tell = (type: 'standing' | 'changes', through: number, changes: Uint8Array) => {
    const event = new ByteWriter()
    writeWatchEvent(event, { type, through, changes })
    sinks[0]?.event(event.take())
  }
  for (const number of [1, 2, 3]) {
    const result = wait(number, 'waiting')
    await time.settle()
    if (number === 1) tell('standing', 1, new Uint8Array(0))
    const [change, changes] = [new ByteWriter(), new ByteWriter()]
    change.text(resultKey('q', number))
    change.blob(Uint8Array.of(number))
    encodeChange(changes, COMMAND.set, 1 + number, change.take())
    tell('changes', 1 + number, changes.take())
    expect(await result).toEqual(Uint8Array.of(number))
  }
  const late = wait(4, 'done')
  await time.advance(50)
  expect([await late, await wait(5, 'done')]).toEqual([undefined, undefined])
  expect([looks, sinks.length, ended.length]).toEqual([[1, 4, 5], 1, 0])
  await time.advance(1000)
  expect(ended.length).toBe(1)
})

test.each(ENDS)(
  'a call that waits for the result of a message continues to wait after its watch was %s',
  async (_, end) => {
    const { time, sinks, results } = begin()
    const inspect = async () => ({ state: 'waiting' }) as never
    const waiting = results.wait({ queue: 'q', shard: 0, number: 1, id: '0.1', inspect }, { timeout: 5000 })
    waiting.catch(() => {})
    await time.settle()
    for (const sink of sinks.slice()) end(sink)
    await time.advance(2000)
    expect(sinks.length).toBe(2)
    await time.advance(5000)
    await expect(waiting).rejects.toMatchObject({ code: 'TIMEOUT' })
    await time.advance(5000)
    expect(sinks.length).toBe(2)
  },
)
