/** Opens programs with 20 queues, 5 workflows and 5 entities, uses each once, and lets them idle. Arguments: address, count. */

import { defineEntity, defineQueue, defineWorkflow, open } from 'troupe'
import { postgres } from 'troupe/postgres'

const [address = '', count] = process.argv.slice(2)
const LONG_TIMEOUT = { timeout: 120_000 }
const five = [1, 2, 3, 4, 5]
const entities = five.map((at) =>
  defineEntity(`entity-${at}`, { state: () => 0, handlers: { add: (self) => ++self.state } }),
)
const workflows = five.map((at) => defineWorkflow(`workflow-${at}`, (run) => run.step('one', () => 1)))

for (let left = Number(count); left > 0; left--) {
  const driver = postgres(address)
  await driver.connect?.(LONG_TIMEOUT)
  const troupe = await open({ driver, entities, workflows })
  for (let at = 0; at < 20; at++) troupe.queue(defineQueue(`queue-${at}`)).work(() => {})
  await Promise.all(entities.map((entity) => troupe.entity(entity, `${left}`).with(LONG_TIMEOUT).add()))
}
console.log('ready')
