import { expect, test } from 'vitest'
import { EagerScheduler } from '../../../../src/platform/system/eager-scheduler.ts'

function world() {
  const later: (() => void)[] = []
  let idleMs = 0
  const scheduler = new EagerScheduler({ at: () => ({ cancel() {} }), defer: (task) => later.push(task) }, () => idleMs)
  /** Wakes the thread with chunks of these sizes. Says for each whether its task ran right after it. */
  const wake = (...chunks: number[]): boolean[] => {
    idleMs++
    return chunks.map((bytes) => {
      let hasRun = false
      scheduler.arrived(bytes)
      scheduler.defer(() => {
        hasRun = true
      })
      expect(hasRun).toBe(false)
      scheduler.handled()
      return hasRun
    })
  }
  const calmDown = (): boolean[] => Array.from({ length: 16 }, () => wake(100)).flat()
  return { scheduler, later, wake, calmDown }
}

test('under little load, the tasks of the chunk that woke the thread run at once, and those of further chunks wait', () => {
  const { later, wake, calmDown } = world()
  expect(calmDown()).toEqual([...Array.from({ length: 15 }, () => false), true])
  expect(wake(100, 100)).toEqual([true, false])
  expect(later).toHaveLength(16)
})

test.each([
  ['many bytes', [3000]],
  ['many chunks', [10, 10, 10, 10, 10]],
])('after a wake-up with %s, tasks wait for the end of the turn until the load is little again', (_, chunks) => {
  const { wake, calmDown } = world()
  calmDown()
  wake(...chunks)
  expect(calmDown().indexOf(true)).toBe(15)
})

test('a task that defers itself lets other input in', () => {
  const { scheduler, later, wake, calmDown } = world()
  calmDown()
  wake()
  later.length = 0
  const again = (): void => scheduler.defer(again)
  scheduler.arrived(100)
  scheduler.defer(again)
  scheduler.handled()
  expect(later).toEqual([again])
})
