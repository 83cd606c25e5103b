import { describe, expect, test } from 'vitest'
import { type Driver, type FacetDriver, keyValueConformance } from '../../src/entry/driver.ts'
import { defineMap, defineQueue, defineTopic, open, type Troupe } from '../../src/entry/index.ts'
import { listDriver } from './list-driver.ts'

/** A function of a program that was written for version 0.1.0 of the driver contract. */
async function start<Given extends Driver>(driver: Given): Promise<Troupe> {
  const troupe: Troupe = await open({ driver })
  return troupe
}

describe('a driver of the first contract', () => {
  for (const [at, { name, run }] of keyValueConformance.entries()) {
    test(name, async () => {
      const connect = async (): Promise<Driver> => listDriver()
      await expect(run({ driver: listDriver(), map: `case-${at}`, connect })).resolves.toBeUndefined()
    })
  }

  test('a driver that was written for the driver contract of version 0.1.0 still supports maps and watches', async () => {
    const troupe = await start(listDriver())
    const users = troupe.map(defineMap<string>('users'))
    await troupe.latch('open', 1).countDown()
    await troupe.latch('open', 1).wait()
    const { revision } = await users.set('ann', 'Ann')
    for await (const change of users.watch({ from: revision - 1n })) {
      expect(change).toMatchObject({ type: 'set', key: 'ann', value: 'Ann' })
      break
    }
    await troupe.close()
  })
})

describe('a call that needs a facet which the driver lacks', () => {
  const maps = { name: 'paper', maps: listDriver().keyValue, close: async () => {} }

  test('if a program that compiles makes a call that the driver does not support, the call rejects, and the error names the driver and the remedy', async () => {
    const drivers = { queue: listDriver(), queues: maps as FacetDriver as unknown as Driver }
    for (const [facet, driver] of Object.entries(drivers)) {
      const troupe = await start(driver)
      const details = { driver: driver.name, facet }
      const message = `the driver '${driver.name}' does not support queues: name a driver that has \`queues\`, or use Troupe's own engine`
      const sent = troupe.queue(defineQueue('jobs')).send(1)
      await expect(sent).rejects.toMatchObject({ code: 'UNSUPPORTED', message, details })
      const refused = [
        troupe.queue(defineQueue('jobs')).request(1),
        troupe.topic(defineTopic('events')).publish(1),
        troupe.lock('nightly'),
        troupe.campaign('planner'),
        troupe.lease(),
        troupe.schedules.list(),
      ]
      for (const call of refused) await expect(call).rejects.toMatchObject({ code: 'UNSUPPORTED' })
      await troupe.close()
    }
  })

  test('`open` refuses a driver that supports no kind of data', async () => {
    const driver = { name: 'paper', close: async () => {} }
    await expect(open({ driver })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  })
})
