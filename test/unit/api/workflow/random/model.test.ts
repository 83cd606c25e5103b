/** Random workflows against a model of the manual's rules in plain JavaScript. */

import { isDeepStrictEqual } from 'node:util'
import { expect, test } from 'vitest'
import { IS_CAMPAIGN, sizeOf } from '../../../../campaign.ts'
import { testSeeds } from '../../../../seeds.ts'
import { Execution, TODAY } from './execute.ts'
import { generate } from './generate.ts'
import { Model } from './model.ts'
import { type Comparison, disagreement } from './outcome.ts'
import type { Program } from './program.ts'

const PROGRAMS = sizeOf('workflow-model', 400)

/** The seeds that differ from the model, because JavaScript hides from Troupe whether a `Promise.all` has lost. */
const hidden = new Set<number>()

/** The code that a move has ended must have seen the beginning of what its last replay sees. */
async function compare(program: Program, seed: number): ReturnType<Comparison> {
  const model = new Model()
  const modelled = await model.execute(program)
  const execution = new Execution(program, [TODAY])
  const outcome = await execution.outcome()
  const isHidden = model.occurred.has('hidden') && !isDeepStrictEqual(modelled, outcome)
  if (isHidden) hidden.add(seed)
  const expected = isHidden ? outcome : modelled
  const strays = execution.traces.flatMap(({ lines }) => lines.find((line, at) => line !== outcome[at]) ?? [])
  const unhandled = execution.unhandled.map((error) => `unhandled: ${String(error)}`)
  return { expected, actual: [...outcome, ...strays.map((line) => `before a replay, ${line}`), ...unhandled] }
}

testSeeds('random workflows see what they would see in plain JavaScript', PROGRAMS, async (seeds) => {
  for (const seed of seeds) {
    const report = await disagreement(generate(seed, 'today'), (program) => compare(program, seed))
    expect(report, `seed ${seed}`).toBeUndefined()
  }
  if (IS_CAMPAIGN) console.log(`${hidden.size} programs differ where JavaScript hides a loss:`, ...hidden)
  expect(hidden.size).toBeLessThanOrEqual(PROGRAMS / 100)
})

test('each rule of the model matters to a tenth of the random workflows', { tags: 'long' }, async () => {
  const counts = { passedOver: 0, givenAgain: 0, putBack: 0, hidden: 0, swallowed: 0 }
  for (let seed = 1; seed <= PROGRAMS; seed++) {
    const model = new Model()
    await model.execute(generate(seed, 'today'))
    for (const occurrence of model.occurred) counts[occurrence]++
  }
  if (IS_CAMPAIGN) console.log(`Of ${PROGRAMS} programs:`, counts)
  expect(Math.min(counts.passedOver, counts.givenAgain, counts.putBack)).toBeGreaterThan(PROGRAMS / 10)
})
