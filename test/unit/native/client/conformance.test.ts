import { describe, expect, test } from 'vitest'
import { CACHE_CASES } from '../../../../src/testing/conformance/cache-case.ts'
import { caseContext } from '../../../../src/testing/conformance/case.ts'
import { MAP_CASES } from '../../../../src/testing/conformance/suite.ts'
import { World, type WorldOptions } from './world.ts'

const ways: readonly (WorldOptions & { readonly name: string })[] = [
  {
    name: 'the native driver passes the conformance suite when all calls go through one node, which forwards them',
    nodes: 1,
    shards: 16,
  },
  {
    name: 'the native driver passes the conformance suite when it is connected to all three nodes',
    nodes: 3,
    shards: 5,
    direct: true,
  },
]

/** The nodes of this world are only state machines. `test/conformance` asks whole nodes for changed keys. */
const CASES = MAP_CASES.filter((each) => !CACHE_CASES.includes(each))

describe.each(ways)('$name', (options) => {
  const world = new World(options)
  const driver = world.driver()

  for (const [at, { name, run }] of CASES.entries()) {
    test(`the native driver keeps a promise of the driver contract: ${name}`, async () => {
      const context = { driver, name: `conformance-${at}`, connect: async () => world.driver(), sleep: async () => {} }
      await expect(world.time.until(run(caseContext(context)))).resolves.toBeUndefined()
    })
  }
})
