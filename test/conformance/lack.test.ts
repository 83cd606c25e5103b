import { expect, test } from 'vitest'
import type { FacetDriver } from '../../src/contract/contract.ts'
import { completeDriver } from '../../src/contract/middleware/complete.ts'
import { caseContext } from '../../src/testing/conformance/case.ts'
import type { Lack } from '../../src/testing/conformance/lack.ts'
import { conformance } from '../../src/testing/conformance/suite.ts'
import { memoryDriver } from '../../src/testing/memory/memory.ts'

const sleep = async (): Promise<void> => {}

/** Returns a driver whose maps have only the methods that every driver must have. */
function plainDriver(): FacetDriver {
  const driver = memoryDriver()
  const { maps } = driver
  const facet = {
    get: maps.get.bind(maps),
    set: maps.set.bind(maps),
    delete: maps.delete.bind(maps),
    scan: maps.scan.bind(maps),
    watch: maps.watch.bind(maps),
  }
  return {
    name: 'plain',
    maps: facet,
    watches: facet,
    outcome: driver.outcome?.bind(driver),
    status: driver.status?.bind(driver),
    close: () => driver.close(),
  }
}

test.each([
  ['clearing a map deletes all its keys', 'maps.clear'],
  ['a watch sees the deletion of each key of a cleared map', 'maps.clear'],
  ['an engine that lists maps', 'maps.list'],
  ['the changed keys of a map', 'maps.changedKeys'],
])('the case "%s" names the optional method that a driver lacks, instead of passing', async (begin, lack) => {
  const found = conformance.find(({ name }) => name.startsWith(begin))
  expect(await found?.run({ driver: plainDriver(), name: 'a', connect: async () => plainDriver(), sleep })).toBe(lack)
})

test('a case cannot see that a method is missing, and its call is reported even if the case catches the error', () => {
  const lacks: Lack[] = []
  const given = completeDriver(plainDriver())
  const { driver } = caseContext({ driver: given, name: 'a', connect: async () => given, sleep }, (lack) =>
    lacks.push(lack),
  )
  expect(() => driver.maps.clear('a', {})).toThrow('the driver lacks `maps.clear`')
  expect(lacks).toEqual(['maps.clear'])
})
