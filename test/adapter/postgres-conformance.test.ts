/**
 * Runs the conformance suite as a user with the least rights, while the server is killed again and again. A case expects
 * each call to succeed. So one that fails during an outage runs again, with the same driver, and must then pass.
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, expect, test } from 'vitest'
import { isTroupeError } from '../../src/base/error.ts'
import { postgres, postgresSetup } from '../../src/entry/postgres.ts'
import { conformance, type FacetCase, type FacetContext } from '../../src/testing/conformance/suite.ts'
import { sizeOf } from '../campaign.ts'
import { endAll } from '../process/os-process.ts'
import { LIMIT_MS } from './engine-campaign.ts'
import type { Interruptible } from './engines.ts'
import { chosenSetups, SETUPS, startSetup } from './postgres-setups.ts'

const KILLS = sizeOf('postgres-contract', 1)
const LANES = 8

/** An interrupted case leaves its waiting calls behind, which reject when the driver closes. */
function ignoreClosed(error: unknown): void {
  if (!isTroupeError(error, 'CLOSED')) throw error
}

process.on('unhandledRejection', ignoreClosed)
afterAll(async () => {
  await endAll()
  process.off('unhandledRejection', ignoreClosed)
})

class Trial {
  /** For each case that has failed during an outage, its error. */
  readonly interrupted: string[] = []
  readonly failed: string[] = []
  readonly #server: Interruptible
  readonly #context: Omit<FacetContext, 'name'>
  #outage: Promise<void> | undefined
  #kills = 0
  #runs = 0

  constructor(server: Interruptible, context: Omit<FacetContext, 'name'>) {
    this.#server = server
    this.#context = context
  }

  /** Spreads the kills over the cases, and then repeats the interrupted cases. */
  async run(): Promise<void> {
    const left = conformance.entries()
    const again: FacetCase[] = []
    const lane = async (): Promise<void> => {
      for (const [at, each] of left) {
        if (at >= (conformance.length * (this.#kills + 0.5)) / KILLS) this.#outage ??= this.#interrupt()
        await this.#outage
        const kills = this.#kills
        const failure = await this.#failureOf(each)
        if (failure !== undefined && this.#kills > kills) again.push(each)
        if (failure !== undefined) (this.#kills > kills ? this.interrupted : this.failed).push(failure)
      }
    }
    await Promise.all(Array.from({ length: LANES }, lane))
    for (const each of again) this.failed.push(...[await this.#failureOf(each)].filter((text) => text !== undefined))
  }

  async #interrupt(): Promise<void> {
    this.#kills++
    await this.#server.kill()
    await this.#server.restart()
    // Each pooled connection may fail one more call.
    await sleep(1000)
    this.#outage = undefined
  }

  #failureOf({ name, run }: FacetCase): Promise<string | undefined> {
    return run({ ...this.#context, name: `case-${this.#runs++}` }).then(
      () => undefined,
      (error) => `${name}: ${isTroupeError(error) ? error.code : ''} ${error.message}`,
    )
  }
}

for (const setup of chosenSetups(['single', 'hosts'])) {
  test(`the conformance suite passes on ${SETUPS[setup]}, whose server is killed`, { timeout: LIMIT_MS }, async () => {
    const server = await startSetup(setup)
    const address = server.address.replace('test@', 'app@')
    const driver = postgres(address)
    try {
      await server.runFile(`CREATE ROLE app LOGIN; ${postgresSetup({ user: 'app' })}`)
      await driver.connect?.({ timeout: 120_000 })
      const connect = async () => postgres(address)
      const trial = new Trial(server, {
        driver,
        connect,
        sleep: (ms) => sleep(ms, undefined, { ref: false }),
        slack: 3000,
      })
      await trial.run()
      console.log(JSON.stringify({ cases: conformance.length, kills: KILLS, interrupted: trial.interrupted }, null, 1))
      expect(trial.failed).toEqual([])
    } finally {
      await driver.close()
      await server.end()
    }
  })
}
