import { readFileSync } from 'node:fs'
import { describe, expect, test } from 'vitest'
import { runScenario, type Trace } from './runner/run.ts'
import type { Scenario } from './runner/scenario.ts'

function read(file: string): unknown {
  return JSON.parse(readFileSync(new URL(file, import.meta.url), 'utf8'))
}

const scenarios = read('./scenarios.json') as readonly Scenario[]
const traces = read('./traces.json') as Readonly<Record<string, Trace>>
const differences = read('./differences.json') as Readonly<Record<string, string>>

describe('actors behave as on Erlang/OTP', () => {
  test.each(scenarios.filter(({ id }) => !(id in differences)))('$title', async (scenario) => {
    expect(await runScenario(scenario)).toEqual(traces[scenario.id])
  })

  test.each(scenarios.filter(({ id }) => id in differences))('not on purpose: $title', async (scenario) => {
    expect(await runScenario(scenario)).not.toEqual(traces[scenario.id])
  })
})
