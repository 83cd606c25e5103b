import { describe, expect, test } from 'vitest'
import { conformance } from '../../src/entry/driver.ts'
import { defineMap, defineQueue, defineTopic, open } from '../../src/entry/index.ts'
import { MAP_CASES } from '../../src/testing/conformance/suite.ts'
import { listDriver } from './list-driver.ts'

describe('a driver that has only the required methods of maps and watches', () => {
  const cases = conformance.filter(({ name }) => MAP_CASES.some((each) => each.name === name))
  for (const [at, { name, run }] of cases.entries()) {
    test(name, async () => {
      const context = {
        driver: listDriver(),
        name: `case-${at}`,
        connect: async () => listDriver(),
        sleep: async () => {},
      }
      expect([undefined, 'maps.clear', 'maps.list', 'maps.changedKeys']).toContain(await run(context))
    })
  }

  test('it supports maps, watches and latches', async () => {
    const troupe = await open({ driver: listDriver() })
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
  test('if a program that compiles makes a call that the driver does not support, the call rejects, and the error names the driver and the remedy', async () => {
    const driver = listDriver()
    const troupe = await open({ driver })
    const details = { driver: driver.name, facet: 'queues' }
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
  })

  test('`open` refuses a driver that supports no kind of data', async () => {
    const driver = { name: 'paper', keyValue: listDriver().maps, close: async () => {} }
    await expect(open({ driver })).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  })
})
