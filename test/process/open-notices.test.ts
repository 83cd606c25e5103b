/** What `open` logs while it waits. Its pauses are real, and each question lets six seconds pass on its clock. */

import { afterEach, beforeEach, expect, test, vi } from 'vitest'
import { parseOptions } from '../../src/api/runtime/options.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { FirstContact } from '../../src/platform/first-contact.ts'
import { threadLog } from '../../src/platform/log/process-log.ts'

let now = 0
beforeEach(() => {
  now = 0
  vi.spyOn(performance, 'now').mockImplementation(() => now)
})
afterEach(() => void vi.restoreAllMocks())

function later(): number {
  now += 6000
  return now
}

async function codesOf(wait: (contact: FirstContact) => Promise<void>): Promise<string[]> {
  const codes: string[] = []
  const settings = parseOptions({ connect: ['127.0.0.1:7400'], waitForCluster: '1h' })
  const log = threadLog(settings, ({ code }) => void codes.push(code))
  await wait(new FirstContact(settings, log))
  return codes
}

test('`open` logs three lines while it waits for a restore of a minute', async () => {
  const status = async () => {
    const progress = { step: 'loading', doneBytes: later(), totalBytes: 60_000 }
    return { backup: { isRestoring: progress.doneBytes < progress.totalBytes, progress } }
  }
  const troupe = { cluster: { status } } as unknown as Troupe
  expect(await codesOf((contact) => contact.restored(troupe))).toEqual(['RESTORING', 'RESTORING', 'RESTORING'])
})

test('`open` calls the wait for a migration by its name', async () => {
  const ask = async () => (later() < 20_000 ? ({ state: 'filling', other: 'n1' } as const) : undefined)
  expect(await codesOf((contact) => contact.filled(ask))).toEqual(['MIGRATING'])
})
