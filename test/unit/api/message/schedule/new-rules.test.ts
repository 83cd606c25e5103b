/** New schedules catch up, and refuse ambiguous rules. Stored ones go on. */

import { expect, test } from 'vitest'
import { defineEntity, defineQueue, nextFirings } from '../../../../../src/entry/index.ts'
import { openWorld as openEntityWorld } from '../../entity/world.ts'
import { openWorld } from '../world.ts'

const jobs = defineQueue('jobs')
const AMBIGUOUS = [
  ...['0 1 * * ? *', '0 12 ? * MON *', '15 10 * * ? 2031'].map((cron) => ({ cron, timeZone: 'UTC' })),
  ...['BST', 'ist', 'PST', 'SystemV/EST5', '+01:00'].map((timeZone) => ({ cron: '0 3 * * *', timeZone })),
]

test.each(AMBIGUOUS)('a schedule, `nextFirings` and a timer refuse $cron in $timeZone', async (rule) => {
  const message = expect.stringContaining(rule.timeZone === 'UTC' ? 'AWS' : 'IANA')
  const refusal = { code: 'INVALID_ARGUMENT', message }
  const world = openEntityWorld()
  const troupe = world.open()
  await expect(troupe.schedule(jobs, 'a', rule, { value: 1 })).rejects.toMatchObject(refusal)
  expect(() => nextFirings(rule)).toThrow(expect.objectContaining(refusal))
  const alarm = defineEntity('alarm', {
    state: () => ({}),
    handlers: { set: (self) => self.setTimer('set', rule) },
  })
  await expect(world.until(world.open(alarm).entity(alarm, 'a').set())).rejects.toMatchObject(refusal)
})

test('a calendar refuses a zone that IANA lacks', () => {
  expect(() => nextFirings({ every: 'day', at: '09:00', timeZone: 'BST' })).toThrow('IANA')
})

test('short names of IANA, and a `?` for a day, stay valid', () => {
  for (const timeZone of ['UTC', 'utc', 'CET', 'EST', 'GB', 'Etc/GMT+1', 'US/Pacific'])
    expect(nextFirings({ cron: '0 3 * * *', timeZone })).toHaveLength(5)
  for (const cron of ['0 3 ? * MON', '0 0 3 ? * MON', '0 0 3 * * ?', '0 0 3 * * ? *'])
    expect(nextFirings({ cron })).toHaveLength(5)
})

test('a stored schedule with an ambiguous rule still fires, and can be listed and removed', async () => {
  const { troupe, driver, pass } = openWorld()
  await troupe.schedule(jobs, 'old', { every: '1h' }, { value: 1 })
  const [stored] = await driver.schedules.schedules({})
  const rule = { cron: '0 1 * * ? *', timeZone: 'BST' }
  await driver.schedules.schedule(jobs, 'old', { ...(stored as NonNullable<typeof stored>), rule }, {})
  await pass(60_000)
  expect(await troupe.queue(jobs).stats()).toMatchObject({ waiting: 1 })
  expect(await troupe.schedules.list()).toMatchObject([{ rule }])
  expect(await troupe.schedules.nextFirings(jobs, 'old')).toHaveLength(5)
  expect(await troupe.schedules.remove(jobs, 'old')).toBe(true)
})

test('by default, a schedule makes up the latest time that it has missed, also a single one', async () => {
  const { troupe, time, pass } = openWorld()
  const times = { hourly: { every: '1h' }, once: { at: time.wallTime() + 1000 } } as const
  for (const [id, when] of Object.entries(times)) {
    await troupe.schedule(jobs, id, when, { value: id })
    await troupe.schedules.pause(jobs, id)
  }
  await pass(3.5 * 3_600_000)
  for (const id of Object.keys(times)) await troupe.schedules.resume(jobs, id)
  expect(await troupe.queue(jobs).stats()).toMatchObject({ waiting: 2 })
})
