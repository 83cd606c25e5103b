import { describe, expect, test } from 'vitest'
import { defineQueue, fixedDelay } from '../../src/entry/index.ts'
import { quantile } from '../../src/tool/cli/command/observe/measure.ts'
import { Scene } from './scene.ts'

const KEYS = 50
const SECONDS = 30
const RETRY_MS = 1000
const FAILURES = 20
const jobs = defineQueue<{ readonly name: string; readonly sentAt: number }>('jobs', {
  maxAttempts: 100,
  retry: fixedDelay(RETRY_MS),
})

interface Observed {
  /** The attempts of the key `bad`, in order. */
  readonly attempts: readonly string[]
  /** Milliseconds from each send to the end of its handler, for all other keys. */
  readonly latencies: readonly number[]
}

/** Sends messages to all keys at a steady rate. The first message of the key `bad` fails `failures` times. */
async function observe(failures: number): Promise<Observed> {
  const scene = await Scene.begin({ shards: 2 })
  const { computer, troupe } = scene.application()
  const [attempts, latencies]: [string[], number[]] = [[], []]
  const sleep = (duration: number) =>
    new Promise<void>((resolve) => void computer.at(computer.now() + duration, resolve))
  const handle = async ({ key, value }: { key: string; value: { name: string; sentAt: number } }): Promise<void> => {
    await sleep(5)
    if (key !== 'bad') {
      latencies.push(computer.now() - value.sentAt)
      return
    }
    attempts.push(value.name)
    if (attempts.filter((name) => name === 'A').length <= failures && value.name === 'A') throw new Error('not yet')
  }
  for (let worker = 0; worker < 2; worker++) troupe.queue(jobs).work(handle, { concurrency: 8 })
  const sent: Promise<unknown>[] = []
  const send = (key: string, name: string): void => {
    sent.push(troupe.queue(jobs).send({ name, sentAt: computer.now() }, { key }))
  }
  for (const name of ['A', 'B', 'C']) send('bad', name)
  for (let round = 0; round < SECONDS * 10; round++) {
    for (let key = round % 5; key < KEYS; key += 5) send(`k${key}`, `${round}`)
    await scene.pass(100)
  }
  await scene.pass(RETRY_MS)
  await scene.settled(Promise.all(sent))
  scene.close()
  return { attempts, latencies: latencies.sort((a, b) => a - b) }
}

describe('a message that is retried', () => {
  test('a message that waits for its retry delays only messages of its own key: the p99 latency of other keys stays the same', async () => {
    const [without, beside] = [await observe(0), await observe(FAILURES)]
    expect(without.attempts).toEqual(['A', 'B', 'C'])
    expect(beside.attempts).toEqual([...Array<string>(FAILURES).fill('A'), 'A', 'B', 'C'])
    expect(beside.latencies).toHaveLength(without.latencies.length)
    const [usual, p99] = [quantile(without.latencies, 0.99), quantile(beside.latencies, 0.99)]
    // The p99 differs by a tenth between seeds.
    expect(Math.abs(p99 - usual)).toBeLessThan(0.2 * usual)
    expect(quantile(beside.latencies, 1)).toBeLessThan(RETRY_MS / 10)
  })
})

test.each([{}, { keepRules: true }, { maxAttempts: 7 }])(
  'the messages of a key keep their order while a sender with the options %o learns that its queue has only one shard',
  async (options) => {
    const scene = await Scene.begin({ shards: 4, delayMs: 20 })
    const queue = scene.application().troupe.queue(defineQueue<number>('calls', options))
    const limited = scene.application().troupe.queue(defineQueue<number>('calls', { concurrency: 1 }))
    for (const one of [queue, limited]) await scene.settled(one.send(0).then(({ id }) => one.remove(id)))
    const [keys, numbers] = ['abcdefgh'.split(''), Array.from({ length: 100 }, (_, at) => at)]
    const sends: Promise<unknown>[] = []
    for (const number of numbers) {
      sends.push(...keys.map((key) => queue.send(number, { key })))
      await scene.pass(3)
    }
    await scene.settled(Promise.all(sends))
    const found = new Map(keys.map((key) => [key, [] as unknown[]]))
    const read = async (): Promise<void> => {
      for await (const { key, value } of limited.peek()) found.get(key)?.push(value)
    }
    await scene.settled(read())
    expect([...found.values()].map(String)).toEqual(keys.map(() => String(numbers)))
    scene.close()
  },
)
