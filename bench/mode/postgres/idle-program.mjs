/** A program on PostgreSQL with 20 queues, 5 workflows and 5 entities, which has nothing to do. */

import { built } from '../../harness/built.mjs'

/** @type {[typeof import('../../../src/entry/index.ts'), typeof import('../../../src/entry/postgres.ts')]} */
const [{ open, defineEntity, defineQueue, defineWorkflow }, { postgres }] = await Promise.all([
  built('index'),
  built('postgres'),
])
const five = [1, 2, 3, 4, 5]
const entities = five.map((number) =>
  defineEntity(`entity-${number}`, { state: () => 0, handlers: { get: (self) => self.state } }),
)
const workflows = five.map((number) => defineWorkflow(`workflow-${number}`, (run) => run.step('one', () => 1)))
const driver = postgres(String(process.argv[2]))
await driver.connect?.({ timeout: 30_000 })
const troupe = await open({ driver, entities, workflows })
for (let number = 0; number < 20; number++) troupe.queue(defineQueue(`queue-${number}`)).work(() => undefined)
process.on('disconnect', () => process.exit(0))
process.send?.('ready')
