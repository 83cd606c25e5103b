import { expect, test } from 'vitest'
import { isTroupeError } from '../../../../src/base/error.ts'
import type { FacetDriver } from '../../../../src/contract/contract.ts'
import { combineDrivers } from '../../../../src/contract/middleware/combined.ts'
import { completeDriver } from '../../../../src/contract/middleware/complete.ts'
import { withinDriver } from '../../../../src/contract/middleware/within.ts'
import { type Facet, invoke } from '../../../../src/contract/middleware/wrap.ts'
import { FACET_NAMES, operationsOf } from '../../../../src/contract/operations.ts'

const scheduler = { at: () => ({ cancel() {} }), defer() {} }
const OPERATIONS = FACET_NAMES.flatMap(operationsOf)
const READS =
  /\.(get|getAs|getAllAs|scan|list|feeds|time|peek|changedKeys|watch|read|warrant|release|consume|queues|stats|keyStats|hasRate|overview|held|find|era|findLast|inspect|payload|children|outcomes|result|schedules|subscribe|topics|partitions|groups|verify|locks|observe|join|shards|ask)$/

function engineOf(more: Partial<FacetDriver>): FacetDriver {
  const facets = FACET_NAMES.map((name) => [
    name,
    Object.fromEntries(operationsOf(name).map(({ method }) => [method, async () => ({})])),
  ])
  return { name: 'any', close: async () => {}, ...Object.fromEntries(facets), ...more }
}

/** Calls each operation, and lists the changes that are not refused. */
async function passing(engine: ReturnType<typeof combineDrivers>): Promise<string[]> {
  const driver = withinDriver(completeDriver(engine), scheduler, engine.joins)
  const passed: string[] = []
  for (const operation of OPERATIONS) {
    const name = `${operation.facet}.${operation.method}`
    try {
      await invoke(operation, driver[operation.facet] as object as Facet, [{ name: 'a' }])
      if (!READS.test(name)) passed.push(name)
    } catch (error) {
      if (READS.test(name) || !isTroupeError(error, 'UNSUPPORTED') || !error.message.includes('`within`')) throw error
    }
  }
  return passed
}

test("in the application's transaction, each operation reads, joins it or is refused", async () => {
  expect(await passing(engineOf({ isWithin: () => true }))).toEqual([
    'maps.getWithin',
    'maps.claim',
    'queues.send',
    'topics.publish',
  ])
})

test('a change in another engine is refused if no outbox leads there from the transaction', async () => {
  const drivers = { locks: engineOf({ isWithin: () => true }) }
  expect(await passing(combineDrivers(drivers as never, engineOf({})))).toEqual([])
})

test('the starts and signals of a transaction can be found beside a broker that cannot search', async () => {
  const queues = engineOf({ messages: {} as never })
  const { messages } = combineDrivers({ queues } as never, engineOf({}))
  expect(await messages?.find?.('troupe/workflow/mail/a', 'run', {})).toEqual({})
  expect(await messages?.findLast?.('troupe/workflow/mail/a', 'run', 'signal', {})).toEqual({})
  await expect(messages?.find?.('jobs', 'a', {})).rejects.toMatchObject({ code: 'UNSUPPORTED' })
})
