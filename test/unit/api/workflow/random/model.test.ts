/** Random workflows against a model of the manual's rules in plain JavaScript. */

import { expect, test } from 'vitest'
import { IS_CAMPAIGN, sizeOf } from '../../../../campaign.ts'
import { testSeeds } from '../../../../seeds.ts'
import { Execution, TODAY } from './execute.ts'
import { generate } from './generate.ts'
import { Model } from './model.ts'
import { type Comparison, disagreement } from './outcome.ts'
import type { Program } from './program.ts'

const PROGRAMS = sizeOf('workflow-model', 400)

/** The code that a move has ended must have seen the beginning of what its last replay sees. */
async function compare(program: Program): ReturnType<Comparison> {
  const expected = await new Model().execute(program)
  const execution = new Execution(program, [TODAY])
  const outcome = await execution.outcome()
  const strays = execution.traces.flatMap(({ lines }) => lines.find((line, at) => line !== outcome[at]) ?? [])
  const unhandled = execution.unhandled.map((error) => `unhandled: ${String(error)}`)
  return { expected, actual: [...outcome, ...strays.map((line) => `before a replay, ${line}`), ...unhandled] }
}

testSeeds('random workflows see what they would see in plain JavaScript', PROGRAMS, async (seeds) => {
  for (const seed of seeds) expect(await disagreement(generate(seed, 'today'), compare), `seed ${seed}`).toBeUndefined()
})

test('each rule of the model matters to a tenth of the random workflows', { tags: 'long' }, async () => {
  const counts = { passedOver: 0, putBack: 0, contested: 0, paused: 0 }
  for (let seed = 1; seed <= PROGRAMS; seed++) {
    const model = new Model()
    await model.execute(generate(seed, 'today'))
    for (const occurrence of model.occurred) counts[occurrence]++
  }
  if (IS_CAMPAIGN) console.log(`Of ${PROGRAMS} programs:`, counts)
  expect(Math.min(...Object.values(counts))).toBeGreaterThan(PROGRAMS / 10)
})
