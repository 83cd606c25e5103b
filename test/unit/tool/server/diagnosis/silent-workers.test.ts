import { expect, test } from 'vitest'
import { watchWorkers } from '../../../../../src/tool/server/diagnosis/silent-workers.ts'
import { VirtualTime } from '../../../native/client/world.ts'

test('the log warns once of a worker that has stopped asking for messages, and again if it stops again', async () => {
  const time = new VirtualTime()
  const queue = { name: 'mails', waiting: 1, delayed: 0, leased: 0, dead: 0, isPaused: false, oldestWaitingMs: 60_000 }
  let lastPollMs: number | undefined
  const queueStats = async () => {
    if (lastPollMs === undefined) throw new Error('no quorum')
    return [{ ...queue, consumers: [{ consumer: 'w', lastPollMs, unsettled: 0, oldestUnsettledMs: 0 }] }]
  }
  const warnings: string[] = []
  const warn = (message: string, code: string): void => void warnings.push(`${code}: ${message}`)
  const stop = watchWorkers({ cluster: { queueStats } }, { clock: time, scheduler: time, warn })
  const countAfter = async (silence: number | undefined): Promise<number> => {
    lastPollMs = silence
    for (let review = 0; review < 3; review++) await time.advance(30_000)
    return warnings.length
  }
  const counts: number[] = []
  for (const silence of [0, 60_000, undefined, 60_000, 0, 60_000, 0]) counts.push(await countAfter(silence))
  expect(counts).toEqual([0, 1, 1, 1, 1, 2, 2])
  expect(warnings[0]).toMatch(/^SILENT_CONSUMER: Restart the workers .*mails/)
  stop()
  expect(await countAfter(60_000)).toBe(2)
})
