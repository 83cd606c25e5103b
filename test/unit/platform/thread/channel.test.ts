import { Worker } from 'node:worker_threads'
import { afterEach, describe, expect, test, vi } from 'vitest'
import type { Channel } from '../../../../src/native/format/wire/channel.ts'
import { directChannels } from '../../../../src/native/format/wire/direct-channel.ts'
import { garbageCollector } from '../../../../src/platform/system/garbage.ts'
import { PortChannel, portEnds } from '../../../../src/platform/thread/port-channel.ts'

const cleanups: (() => void)[] = []
afterEach(() => {
  for (const cleanup of cleanups.splice(0)) cleanup()
})

const until = (check: () => void): Promise<void> => vi.waitFor(check, { timeout: 50_000, interval: 5 })

const kinds: [string, (budgetBytes?: number) => [Channel, Channel]][] = [
  ['a direct channel', (budgetBytes) => directChannels({ defer: (task) => void setImmediate(task) }, budgetBytes)],
  [
    'a port channel',
    (budgetBytes) => {
      const [one, other] = portEnds(budgetBytes)
      return [new PortChannel(one), new PortChannel(other)]
    },
  ],
]

describe.each(kinds)('%s', (_, open) => {
  const opened = (budgetBytes?: number): [Channel, Channel] => {
    const channels = open(budgetBytes)
    for (const channel of channels) cleanups.push(() => channel.close())
    return channels
  }

  test('frames arrive in order in both directions, and never within the call to `send`', async () => {
    const [one, other] = opened()
    const atOne: number[] = []
    const atOther: number[] = []
    one.onFrame((frame) => atOne.push(frame[0] ?? -1))
    other.onFrame((frame) => {
      atOther.push(frame[0] ?? -1)
      other.send(Uint8Array.of((frame[0] ?? 0) + 100))
    })
    for (let at = 0; at < 100; at++) expect(one.send(Uint8Array.of(at))).toBe(true)
    expect(atOther).toEqual([])
    await until(() => expect(atOne).toEqual(Array.from({ length: 100 }, (__, at) => at + 100)))
    expect(atOther.length).toBe(100)
  })

  test('if a frame is a part of a larger buffer, only the frame is sent to the other thread', async () => {
    const [one, other] = opened()
    const buffer = Uint8Array.from({ length: 100 }, (__, at) => at)
    const frames: Uint8Array[] = []
    other.onFrame((frame) => frames.push(frame))
    one.send(buffer.subarray(10, 13))
    await until(() => expect(frames.map((frame) => [...frame])).toEqual([[10, 11, 12]]))
    expect(buffer[10]).toBe(10)
  })

  test('a channel between threads refuses frames beyond its byte budget until the other side has read some', async () => {
    const [one, other] = opened(1_000)
    let received = 0
    other.onFrame((frame) => {
      received += frame.length
    })
    for (let round = 1; round <= 3; round++) {
      expect(one.send(new Uint8Array(600))).toBe(true)
      expect(one.send(new Uint8Array(600))).toBe(false)
      expect(one.send(new Uint8Array(400))).toBe(true)
      expect(one.send(new Uint8Array(1))).toBe(false)
      await until(() => expect(received).toBe(round * 1_000))
    }
  })

  test('a closed channel delivers earlier frames, calls each close handler once, and refuses new frames', async () => {
    const [one, other] = opened()
    const log: string[] = []
    one.onFrame(() => log.push('frame at one'))
    one.onClose((reason) => log.push(`one closed: ${reason}`))
    other.onFrame(() => log.push('frame at other'))
    other.onClose((reason) => log.push(`other closed: ${reason?.name}`))
    one.send(new Uint8Array(1))
    one.close()
    one.close()
    expect(one.send(new Uint8Array(1))).toBe(false)
    await until(() => expect(log).toEqual(['one closed: undefined', 'frame at other', 'other closed: TroupeError']))
    expect(other.send(new Uint8Array(1))).toBe(false)
    other.close()
    expect(log.length).toBe(3)
  })
})

test('a channel between threads closes when the thread on its other side ends', async () => {
  const [near, far] = portEnds()
  const worker = new Worker('require("node:worker_threads").workerData.port.on("message", () => process.exit())', {
    eval: true,
    workerData: far,
    transferList: [far.port],
  })
  cleanups.push(() => void worker.terminate())
  const channel = new PortChannel(near)
  const reasons: unknown[] = []
  channel.onFrame(() => {})
  channel.onClose((reason) => reasons.push(reason))
  channel.send(new Uint8Array(1))
  await until(() => expect(reasons).toMatchObject([{ code: 'CLOSED' }]))
})

test('a channel between threads keeps no frame that it has delivered, also while further frames wait', async () => {
  const [near, far] = portEnds()
  const [application, engine] = [new PortChannel(near), new PortChannel(far)]
  cleanups.push(() => application.close())
  const delivered: WeakRef<ArrayBufferLike>[] = []
  const kept = Promise.withResolvers<number>()
  application.onFrame(({ buffer }) => {
    if (delivered.push(new WeakRef(buffer)) !== 50) return
    garbageCollector()('everything')
    kept.resolve(delivered.filter((frame) => frame.deref() !== undefined).length)
  })
  // Each of these frames takes a turn of the event loop, so the others wait.
  for (let at = 0; at < 100; at++) engine.send(new Uint8Array(64 * 1024))
  expect(await kept.promise).toBe(1)
})

/** Frames that start with their number; most are small enough for the slot, some are not. */
function numbered(at: number): Uint8Array {
  const frame = new Uint8Array(at % 7 === 0 ? 9_000 : 5 + (at % 300))
  new DataView(frame.buffer).setUint32(0, at)
  return frame
}

const numberOf = (frame: Uint8Array): number => new DataView(frame.buffer, frame.byteOffset).getUint32(0)

const ALWAYS_POLLING = { begin: () => true, isOver: () => false, end: () => {} }

describe('a port channel whose ends both poll', () => {
  /** Both ends, and the messages that the first one has sent through the port. */
  function ends(): { readonly one: PortChannel; readonly other: PortChannel; readonly posted: unknown[] } {
    const [near, far] = portEnds()
    const posted: unknown[] = []
    const post = near.port.postMessage.bind(near.port)
    near.port.postMessage = (message: unknown) => {
      posted.push(message)
      post(message)
    }
    const [one, other] = [new PortChannel(near, ALWAYS_POLLING), new PortChannel(far, ALWAYS_POLLING)]
    cleanups.push(() => one.close())
    return { one, other, posted }
  }

  test('small frames between threads go through shared memory, without a message to the other thread', async () => {
    const { one, other, posted } = ends()
    const heard: number[] = []
    other.onFrame((frame) => other.send(frame))
    one.onFrame((frame) => {
      heard.push(numberOf(frame))
      if (heard.length < 100) one.send(numbered(heard.length * 7 + 1))
    })
    one.send(numbered(1))
    await until(() => expect(heard).toEqual(Array.from({ length: 100 }, (_, at) => at * 7 + 1)))
    // Only the first frame went through the port, because the other end does not poll before it has sent something.
    expect(posted.length).toBe(1)
  })

  test('after a thread has woken the other one, it polls with short pauses until the other one replies', async () => {
    const wait = vi.spyOn(Atomics, 'wait')
    cleanups.push(() => wait.mockRestore())
    const { one, other } = ends()
    let answers = 0
    let given = 0
    other.onFrame((frame) => other.send(frame))
    one.onFrame((frame) => {
      if (answers++ === 0) given = wait.mock.calls.length
      if (answers < 50) one.send(frame)
    })
    one.send(numbered(1))
    await until(() => expect(answers).toBe(50))
    expect(given).toBeGreaterThan(0)
    expect(wait).toHaveBeenCalledTimes(given)
  })

  test('frames that do not fit into the shared memory of two threads go through their message port, and all frames stay in order', async () => {
    const { one, other, posted } = ends()
    const heard: number[] = []
    one.onFrame(() => {})
    other.onFrame((frame) => heard.push(numberOf(frame)))
    other.send(Uint8Array.of(0, 0, 0, 0))
    const frames = [1, 2, 7, 3].map(numbered)
    for (const frame of frames) one.send(frame)
    await until(() => expect(heard).toEqual([1, 2, 7, 3]))
    expect(posted.length).toBe(3)
  })

  test('a frame that is still in shared memory is delivered before the close handler is called', async () => {
    const { one, other, posted } = ends()
    const log: unknown[] = []
    other.onFrame((frame) => log.push(numberOf(frame)))
    other.onClose(() => log.push('closed'))
    other.send(Uint8Array.of(0))
    // The other end has just polled in this round of the event loop, and gets the close event at the start of the next.
    setImmediate(() => {
      one.send(numbered(1))
      one.close()
    })
    await until(() => expect(log).toEqual([1, 'closed']))
    expect(posted.length).toBe(0)
  })
})

test('a port channel that stops polling still receives a frame that was put into shared memory meanwhile', async () => {
  const [near, far] = portEnds()
  const one = new PortChannel(near)
  cleanups.push(() => one.close())
  const overtaken = {
    ...ALWAYS_POLLING,
    isOver: () => one.send(numbered(1)),
  }
  const other = new PortChannel(far, overtaken)
  const heard: number[] = []
  other.onFrame((frame) => heard.push(numberOf(frame)))
  other.send(Uint8Array.of(0))
  await until(() => expect(heard).toEqual([1]))
})

/** Returns each frame, and starts and stops polling at random. */
const ECHO = `
  const { workerData: { entry, end } } = require('node:worker_threads')
  import(entry).then(({ PortChannel }) => {
    const restless = { begin: () => Math.random() < 0.9, isOver: () => Math.random() < 0.5, end() {} }
    const channel = new PortChannel(end, restless)
    channel.onFrame((frame) => channel.send(frame))
  })`

test('no frame is lost or out of order between two threads, even if they begin and stop polling at random', {
  tags: 'long',
}, async () => {
  const [near, far] = portEnds()
  const entry = new URL('../../../../dist/platform/thread/port-channel.js', import.meta.url).href
  const worker = new Worker(ECHO, { eval: true, workerData: { entry, end: far }, transferList: [far.port] })
  cleanups.push(() => void worker.terminate())
  const restless = {
    begin: () => Math.random() < 0.9,
    isOver: () => Math.random() < 0.5,
    end: () => {},
  }
  const channel = new PortChannel(near, restless)
  const total = 3_000
  const heard: number[] = []
  let sent = 0
  // Send mostly one frame at a time, so that a lost frame stops the exchange.
  const say = (): void => {
    const most = sent % 500 < 400 ? 1 : 4
    while (sent < total && sent < heard.length + most) channel.send(numbered(sent++))
  }
  channel.onFrame((frame) => {
    heard.push(numberOf(frame))
    say()
  })
  say()
  await vi.waitFor(() => expect(heard.length).toBe(total), { timeout: 50_000, interval: 20 })
  expect(heard.every((number, at) => number === at)).toBe(true)
})

test("while an engine sends many frames to its application, the application's other tasks run, and every frame arrives", async () => {
  const [asks, answers] = portEnds()
  const [application, engine] = [new PortChannel(asks), new PortChannel(answers)]
  cleanups.push(() => application.close())
  for (let at = 0; at < 100; at++) engine.send(new Uint8Array(10_000).fill(at))
  const heard: (number | undefined)[] = []
  let inFirstTurn = 0
  application.onFrame((frame) => {
    if (heard.length === 0) {
      setImmediate(() => {
        inFirstTurn = heard.length
      })
    }
    heard.push(frame[0])
  })
  await until(() => expect(heard).toEqual(Array.from({ length: 100 }, (_, at) => at)))
  expect(inFirstTurn).toBeLessThan(20)
})
