import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { defineQueue, defineTopic, open } from '../../src/entry/index.ts'
import { countOf, DAY, expectRetention } from '../retention.ts'
import { until } from './os-process.ts'
import { unpackInto } from './released-archive.ts'

/** Returns a new directory, and a function that opens it after a further time. */
function directory() {
  const dataDir = mkdtempSync(join(tmpdir(), 'troupe-retention-'))
  const { now } = Date
  let ahead = 0
  const clock = vi.spyOn(Date, 'now').mockImplementation(() => now() + ahead)
  onTestFinished(() => {
    clock.mockRestore()
    rmSync(dataDir, { recursive: true })
  })
  const openAfter = async (ms: number) => {
    ahead += ms
    const troupe = await open({ dataDir, engine: 'inline', logLevel: 'error' })
    onTestFinished(() => troupe.close())
    return troupe
  }
  return { dataDir, openAfter }
}

test('on a node, only a retention deletes uncommitted records, groups and dead letters', async () => {
  const { openAfter } = directory()
  let troupe = await openAfter(0)
  const age = async (ms: number): Promise<void> => {
    await troupe.close()
    troupe = await openAfter(ms)
  }
  await expect(expectRetention({ troupe: () => troupe, age, until })).resolves.toBeUndefined()
})

test('a node that starts long after version 0.5.0 has stopped deletes nothing by the defaults of that version', async () => {
  const { dataDir, openAfter } = directory()
  unpackInto(dataDir, '0.5.0', 'one')
  const troupe = await openAfter(40 * DAY)
  const orders = troupe.topic(defineTopic('orders', { partitions: 4 }))
  await troupe.queue(defineQueue('broken')).pause()
  await orders.publish('today')
  expect([await countOf(orders), (await orders.groups()).map(({ group }) => group)]).toEqual([201, ['billing']])
  expect((await Array.fromAsync(troupe.queue(defineQueue('broken')).deadLetters())).length).toBeGreaterThan(0)
})
