/** The threads that sync files. */

import { closeSync, mkdtempSync, openSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { DiskThreads } from '../../../../src/platform/disk/disk-thread.ts'

const NO_FILE = 1_000_000

test('a thread that is woken after it has done its sync reports no second one', async () => {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-sync-'))
  const file = openSync(join(directory, 'log'), 'w')
  const threads = new DiskThreads()
  const notify = vi.spyOn(Atomics, 'notify')
  onTestFinished(() => {
    notify.mockRestore()
    threads.close()
    closeSync(file)
    rmSync(directory, { recursive: true })
  })
  const sync = (descriptor: number) => new Promise((resolve) => threads.sync(descriptor, resolve))

  expect(await sync(file)).toBeUndefined()
  // The notification of a caller that has lost its processor comes as late as these. The second one shows that the
  // thread sleeps again.
  const control = notify.mock.calls[0]?.[0] as unknown as Int32Array
  for (let woken = 0; woken < 2; woken += Atomics.notify(control, 0)) await new Promise(setImmediate)
  expect(await sync(NO_FILE)).toBeInstanceOf(Error)
  expect(await sync(file)).toBeUndefined()
})
