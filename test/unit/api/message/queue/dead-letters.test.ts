import { describe, expect, test } from 'vitest'
import type { DeadLetterOptions, DeadLetterProgress } from '../../../../../src/api/message/queue/dead-letters.ts'
import type { TroupeQueue } from '../../../../../src/api/message/queue/troupe-queue.ts'
import { defineQueue } from '../../../../../src/api/message/queue.ts'
import { openWorld } from '../world.ts'

const poison = defineQueue<number>('poison', { retry: () => 'reject' })
const parked = defineQueue<number>('parked')

/** A queue with dead letters: every second one has another error, key and header. */
async function dead(count: number) {
  const { troupe, pass } = openWorld()
  const queue = troupe.queue(poison)
  for (let at = 0; at < count; at++)
    await queue.send(at, { key: `k${at % 2}`, headers: { parity: at % 2 === 0 ? 'even' : 'odd' } })
  const worker = queue.work(({ value }) => {
    throw value % 2 === 0 ? new TypeError('no ink') : new Error('no paper', { cause: new Error('ECONNREFUSED') })
  })
  await pass(1)
  await worker.close()
  return { troupe, queue, pass }
}

async function valuesOf(queue: TroupeQueue<number>, state: 'waiting' | 'dead'): Promise<unknown[]> {
  const values: unknown[] = []
  for await (const { value } of queue.peek({ state, limit: 9999 })) values.push(value)
  return values
}

describe('dead letters', () => {
  test.each<[string, DeadLetterOptions, number[]]>([
    ['a part of the error', { error: 'INK' }, [0, 2, 4]],
    ['a cause of the error', { error: 'econnrefused' }, [1, 3, 5]],
    ['the key', { key: 'k1' }, [1, 3, 5]],
    ['a header', { headers: { parity: 'even' } }, [0, 2, 4]],
    ['the time of death', { diedBefore: 1 }, []],
    ['several of these', { error: 'ink', filter: ({ value }) => value !== 2, limit: 1 }, [0]],
  ])('redrive and purge select dead letters by %s, and a dry run counts them', async (_, filter, expected) => {
    const { queue } = await dead(6)
    expect(await queue.redrive({ ...filter, dryRun: true })).toBe(expected.length)
    expect(await valuesOf(queue, 'dead')).toHaveLength(6)
    expect(await queue.redrive(filter)).toBe(expected.length)
    expect(await valuesOf(queue, 'waiting')).toEqual(expected)
    const other = await dead(6)
    expect(await other.queue.purge('dead', filter)).toBe(expected.length)
    expect(await valuesOf(other.queue, 'dead')).toHaveLength(6 - expected.length)
    expect(await valuesOf(other.queue, 'waiting')).toEqual([])
  })

  test('`redrive` moves dead letters to another queue, but not to the same one', async () => {
    const { troupe, queue } = await dead(6)
    expect(await queue.redrive({ error: 'paper', to: parked })).toBe(3)
    expect(await valuesOf(troupe.queue(parked), 'waiting')).toEqual([1, 3, 5])
    expect(await valuesOf(queue, 'dead')).toEqual([0, 2, 4])
    await expect(queue.redrive({ to: poison })).rejects.toThrow('another queue')
    await expect(queue.purge('all', { error: 'paper' })).rejects.toThrow("purge('dead'")
  })

  test('a `redrive` or `purge` that is aborted reports how many dead letters it has changed, and the next call continues with the rest', async () => {
    const { troupe, pass } = openWorld()
    const queue = troupe.queue(poison)
    await queue.sendAll(
      Array.from({ length: 1200 }, (_, at) => at),
      { ttl: 1000 },
    )
    await pass(2000)
    const stop = new AbortController()
    const told: DeadLetterProgress[] = []
    const onProgress = (progress: DeadLetterProgress): void => {
      told.push(progress)
      if (progress.changed > 0) stop.abort(new Error('enough'))
    }
    await expect(queue.purge('dead', { signal: stop.signal, onProgress })).rejects.toThrow('enough')
    expect(told.at(-1)).toMatchObject({ total: 1200, examined: 500, matched: 500, changed: 500 })
    expect(await valuesOf(queue, 'dead')).toHaveLength(700)
    expect(await queue.purge('dead', { onProgress: (progress) => told.push(progress) })).toBe(700)
    expect(told.at(-1)).toMatchObject({ total: 700, examined: 700, matched: 700, changed: 700 })
  })
})
