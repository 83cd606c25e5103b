import { expect, test } from 'vitest'
import { TroupeError } from '../../../../src/base/error.ts'
import type { FacetDriver } from '../../../../src/contract/contract.ts'
import { combineDrivers } from '../../../../src/contract/middleware/combined.ts'

test('a Troupe with several drivers gets the outcome of an operation from the driver that has carried it out', async () => {
  const engine = (name: string, outcome: FacetDriver['outcome']): FacetDriver =>
    ({ name, lacks: [], outcome, close: async () => undefined }) as unknown as FacetDriver
  const refusing = engine('refusing', async () => {
    throw new TroupeError('INVALID_ARGUMENT', 'this id belongs to another engine')
  })
  const combined = combineDrivers({ queues: refusing, maps: engine('knowing', async () => 'committed') })
  expect(await combined.outcome?.('id', {})).toBe('committed')
  expect(await combineDrivers({ queues: refusing }).outcome?.('id', {})).toBe('unknown')
})

test.each(['ping', 'status'])(
  'a Troupe with several drivers is not well if `%s` of a later one rejects',
  async (method) => {
    const engine = (members: object): FacetDriver => ({ name: 'engine', close: async () => undefined, ...members })
    const away = new TroupeError('UNREACHABLE', 'away')
    const drivers = {
      maps: engine({ status: async () => ({}) }),
      topics: engine({ [method]: () => Promise.reject(away) }),
    }
    await expect(combineDrivers(drivers).ping?.({})).rejects.toBe(away)
  },
)
