import { expect, test } from 'vitest'
import { defineQueue, fixedDelay, type SendOptions } from '../../../../../src/entry/index.ts'
import { openWorld } from '../world.ts'

const jobs = defineQueue<string>('jobs', {
  maxAttempts: 3,
  retry: (error) => (error instanceof RangeError ? 'reject' : 10),
})

/** Returns the times of all attempts of a message whose handler throws. */
async function attemptsOf(options: SendOptions, error = new Error('no')): Promise<number[]> {
  const { troupe, time, pass } = openWorld()
  const times: number[] = []
  await troupe.queue(jobs).send('a', options)
  troupe.queue(jobs).work(() => {
    times.push(time.now())
    throw error
  })
  await pass(60_000)
  return times.map((at) => at - (times[0] ?? 0))
}

test.each([
  [{ maxAttempts: 1 }, [0]],
  [{ maxAttempts: 4 }, [0, 10, 20, 30]],
  [{ retry: 500 }, [0, 500, 1000]],
  [{ retry: 0 }, [0, 0, 0]],
  [{ maxAttempts: 4, retry: { first: 100, factor: 2.5, most: 300 } }, [0, 100, 350, 650]],
])('a message with %j has its attempts at %j ms', async (options, times) => {
  expect(await attemptsOf(options)).toEqual(times)
})

test("jitter shortens a message's own backoff", async () => {
  const [, second = 0] = await attemptsOf({ retry: { first: 1000, jitter: 0.5 } })
  expect([second >= 500, second < 1000]).toEqual([true, true])
})

test("the queue's policy still rejects a message that has its own backoff", async () => {
  expect(await attemptsOf({ retry: 500 }, new RangeError('no'))).toEqual([0])
})

test('a handler that forwards the headers of its message does not pass its attempts and backoff on', async () => {
  const { troupe, pass } = openWorld()
  const next = defineQueue<string>('next')
  const seen: unknown[] = []
  troupe.queue(jobs).work(({ value, headers }, { emit }) => emit(next, value, { headers }))
  troupe.queue(next).work(({ headers }) => void seen.push(headers))
  await troupe.queue(jobs).send('a', { maxAttempts: 1, retry: 5, headers: { own: '1' } })
  await pass(100)
  expect(seen).toEqual([{ own: '1' }])
})

test('slow handlers finish while debounced changes keep coming, and the last change is handled', async () => {
  const { troupe, time, pass } = openWorld()
  const done: string[] = []
  troupe.queue(jobs).work(async ({ value }, { signal }) => {
    await new Promise<void>((resolve) => time.at(time.now() + 500, resolve))
    if (!signal.aborted) done.push(value)
  })
  for (let change = 0; change < 20; change++) {
    await troupe
      .queue(jobs)
      .send(`${change}`, { delay: 600, deduplicate: { id: 'a', mode: 'debounce', maxDelay: 900 } })
    await pass(200)
  }
  await pass(5000)
  expect(done).toEqual(['4', '11', '18', '19'])
})

test.each<[object, string]>([
  [{ maxAttempts: 0 }, '`maxAttempts`'],
  [{ retry: -1 }, '`retry`'],
  [{ retry: fixedDelay(5) }, 'travel with the message'],
  [{ retry: { delay: 5 } }, 'delay'],
  [{ retry: { factor: 0.5 } }, '`factor`'],
  [{ deduplicate: { id: 'a', maxDelay: 5 } }, "'debounce' if there is a `maxDelay`"],
  [{ deduplicate: { id: 'a', mode: 'debounce', maxDelay: 0 } }, '`deduplicate.maxDelay`'],
  [{ delay: 6, deduplicate: { id: 'a', mode: 'debounce', maxDelay: 5 } }, 'at least the delay of the message, 6 ms'],
])('`send` refuses %o', async (options, text) => {
  await expect(openWorld().troupe.queue(jobs).send('a', options)).rejects.toMatchObject({
    code: 'INVALID_ARGUMENT',
    message: expect.stringContaining(text),
  })
})
