/** Runs the conformance suite of maps and registers under vitest. */

import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import type { FacetDriver } from '../../src/contract/contract.ts'
import { type CompleteDriver, completeDriver } from '../../src/contract/middleware/complete.ts'
import { caseContext } from '../../src/testing/conformance/case.ts'
import { REGISTER_CASES } from '../../src/testing/conformance/map-case.ts'
import { MAP_CASES } from '../../src/testing/conformance/suite.ts'

/** @param open opens another connection to the engine under test, or a new store if the driver has no engine */
export function conform(name: string, open: () => Promise<FacetDriver>): void {
  const connect = async (): Promise<CompleteDriver> => completeDriver(await open())
  const sleep = async (): Promise<void> => {}
  describe(`the ${name} driver`, () => {
    let driver: CompleteDriver
    beforeAll(async () => {
      driver = await connect()
    })
    afterAll(() => driver.close())

    for (const [at, promise] of [...MAP_CASES, ...REGISTER_CASES].entries()) {
      test(`${promise.name}`, async () => {
        await expect(
          promise.run(caseContext({ driver, name: `conformance-${at}`, connect, sleep })),
        ).resolves.toBeUndefined()
      })
    }
  })
}
