/** Conformance cases of registers: they keep the promises that single keys of maps keep. */

import type { CompleteDriver } from '../../contract/middleware/complete.ts'
import { type Case, named } from './case.ts'
import { CONDITION_CASES, RECORD_CASES } from './record-case.ts'

export const REGISTER_CASES: readonly Case[] = [...RECORD_CASES, ...CONDITION_CASES]
  // Values of registers have at most 64 KiB.
  .filter(({ name }) => !name.includes('1 MiB'))
  .map(({ name, run }) => ({
    name: `a register keeps the promise of maps that ${name}`,
    run: async (context) => {
      const { registers } = context.driver
      const driver: CompleteDriver = Object.create(context.driver, { maps: { value: registers } })
      await run({ ...named(context, context.name), driver })
    },
  }))
