import { afterAll, describe, expect, test } from 'vitest'
import { optionOf, sizeOf } from '../campaign.ts'
import { endAll } from '../process/os-process.ts'
import { BACK_MS, LIMIT_MS, type Plan, runCampaign } from './engine-campaign.ts'
import { ENGINES } from './engines.ts'

const CHOSEN = optionOf('engine')?.split(',')
const PLAN: Plan = {
  size: sizeOf('engine-kills', 100_000),
  faults: ['kill', 'kill', 'suspension', 'kill', 'kill', 'kill'],
  // The suspension outlasts the default timeout of a call, so that the engine wakes up to calls that were given up.
  awayMs: { kill: 2000, suspension: 12_000 },
}

afterAll(endAll)

describe('killed engines', () => {
  for (const [name, engine] of Object.entries(ENGINES)) {
    const isLeftOut = engine.version === undefined || CHOSEN?.includes(name) === false
    test.skipIf(isLeftOut)(
      `nothing acknowledged is lost when ${name} is killed five times and suspended once`,
      { timeout: LIMIT_MS },
      async () => {
        const verdict = await runCampaign(engine, PLAN)
        expect(verdict).toMatchObject({ missing: 0, unexplained: 0, missedFaults: 0 })
        expect(Math.max(...verdict.backMs)).toBeLessThan(BACK_MS)
      },
    )
  }
})
