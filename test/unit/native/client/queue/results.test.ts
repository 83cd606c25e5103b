import { expect, test } from 'vitest'
import { ByteWriter } from '../../../../../src/base/binary/bytes.ts'
import { TroupeError } from '../../../../../src/base/error.ts'
import { SeededRandom } from '../../../../../src/base/random.ts'
import { ResultWaits } from '../../../../../src/native/client/queue/results.ts'
import type { StreamSink } from '../../../../../src/native/client/route/link.ts'
import type { Router } from '../../../../../src/native/client/route/router.ts'
import { writeWatchEvent } from '../../../../../src/native/format/wire/request.ts'
import { VirtualTime } from '../world.ts'

const COMPACTED = new ByteWriter()
writeWatchEvent(COMPACTED, { type: 'compacted', through: 1, changes: new Uint8Array(0) })

/** How a watch of results can end: its shard has too many watches, or no longer keeps the changes. */
const ENDS: readonly [why: string, end: (sink: StreamSink) => void][] = [
  ['refused', (sink) => sink.lost(new TroupeError('OVERLOADED', 'too many watches'))],
  ['compacted', (sink) => sink.event(COMPACTED.take())],
]

test.each(ENDS)(
  'a call that waits for the result of a message continues to wait after its watch was %s',
  async (_, end) => {
    const time = new VirtualTime()
    const sinks: StreamSink[] = []
    const link = { stream: (_request: unknown, sink: StreamSink) => sinks.push(sink), end: () => {} }
    const router = {
      clock: time,
      scheduler: time,
      random: new SeededRandom(1),
      subscribers: new Set(),
      onReady: (ready: (shards: readonly number[]) => void) => ready([0]),
      linkTo: () => link,
    } as unknown as Router
    const results = new ResultWaits(router)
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
