import { expect, test, vi } from 'vitest'
import { PostgresCaches } from '../../../../../src/adapter/postgres/part/caches.ts'
import { Calls } from '../../../../../src/adapter/shared/calls.ts'

test('a trim does not overtake the report of the keys that were just read', async () => {
  let answerReport = (): void => {}
  const attempt = () => new Promise<void>((resolve) => (answerReport = resolve))
  const run = vi.fn<() => Promise<unknown>>(async () => [{ removed: 0 }])
  const caches = new PostgresCaches({ calls: new Calls(), attempt, run } as never, {} as never)
  caches.noteRead({ map: 'pages', key: 'home' })

  const calls = [caches.report(new AbortController().signal), caches.trim('pages', { keys: 1 }, {})]
  await new Promise((resolve) => setImmediate(resolve))
  expect(run).not.toHaveBeenCalled()

  answerReport()
  await Promise.all(calls)
  expect(run).toHaveBeenCalledOnce()
})
