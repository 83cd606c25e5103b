import { describe, expect, test } from 'vitest'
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

describe.each(ways)('$name', (options) => {
  const world = new World(options)
  const driver = world.driver()

  for (const [at, { name, run }] of MAP_CASES.entries()) {
    test(`the native driver keeps a promise of the driver contract: ${name}`, async () => {
      const context = { driver, name: `conformance-${at}`, connect: async () => world.driver(), sleep: async () => {} }
      await expect(world.time.until(run(context))).resolves.toBeUndefined()
    })
  }
})
