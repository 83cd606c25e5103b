import { getEventListeners } from 'node:events'
import { expect, test } from 'vitest'
import { orAborted, pause, pauseUnlessAborted, repeat } from '../../../src/call/pause.ts'
import { VirtualTime } from '../native/client/world.ts'

const time = new VirtualTime()
const ports = { clock: time, scheduler: time }

test('many pauses share one listener, which leaves with the last of them', async () => {
  const { signal } = new AbortController()
  const start = time.now()
  const pauses = Array.from({ length: 20 }, (_, index) => pause(ports, index + 1, signal))
  expect(getEventListeners(signal, 'abort')).toHaveLength(1)
  await time.until(Promise.all(pauses))
  expect(time.now() - start).toBe(20)
  expect(getEventListeners(signal, 'abort')).toHaveLength(0)
})

test('an abort ends all waits, also those that begin later', async () => {
  const controller = new AbortController()
  const { signal } = controller
  const waits = () => [
    pause(ports, 10, signal),
    pauseUnlessAborted(ports, 10, signal),
    orAborted(new Promise(() => {}), signal),
  ]
  const earlier = waits()
  controller.abort('stop')
  const ends = await Promise.all([...earlier, ...waits()].map((wait) => wait.catch((reason: unknown) => reason)))
  expect(ends).toEqual(['stop', undefined, 'stop', 'stop', undefined, 'stop'])
  expect(getEventListeners(signal, 'abort')).toHaveLength(0)
})

test('orAborted settles as its promise does, and then leaves the signal', async () => {
  const { signal } = new AbortController()
  expect(await orAborted(Promise.resolve(1), signal)).toBe(1)
  await expect(orAborted(Promise.reject(new Error('no')), signal)).rejects.toThrow('no')
  expect(getEventListeners(signal, 'abort')).toHaveLength(0)
})

test('a repeated task chooses its pauses, and does not run again after its end', async () => {
  const start = time.now()
  const runs: number[] = []
  const signals: AbortSignal[] = []
  const stop = repeat(ports, 5, async (ended) => {
    signals.push(ended)
    return 10 * runs.push(time.now() - start)
  })
  await time.until(pause(ports, 40))
  stop()
  await time.until(pause(ports, 1000))
  expect(runs).toEqual([5, 15, 35])
  expect(signals.map(({ aborted }) => aborted)).toEqual([true, true, true])
})
