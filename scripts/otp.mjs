/**
 * Runs scenarios for processes on Troupe, and prints each difference to the traces that Erlang/OTP has left.
 *
 *   npm run otp                             the scenarios and traces in test/otp, whose README describes both formats
 *   npm run otp -- SCENARIOS TRACES         another pair of files
 *   npm run otp -- --only ID,ID             only these scenarios
 *   npm run otp -- --print --only ID        prints the trace of Troupe
 *
 * test/otp/differences.json lists the differences that Troupe has on purpose. The exit code is 1 if there is another one.
 */

import { readFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { runScenario } from '../test/otp/runner/run.ts'
import { readArguments } from './usage.mjs'

const folder = join(dirname(dirname(fileURLToPath(import.meta.url))), 'test/otp')
const { values, positionals } = readArguments(import.meta.url, {
  only: { type: 'string' },
  print: { type: 'boolean', default: false },
})
const [scenarioFile = join(folder, 'scenarios.json'), traceFile = join(folder, 'traces.json')] = positionals
const wanted = values.only?.split(',')
/** @type {import('../test/otp/runner/scenario.ts').Scenario[]} */
const scenarios = JSON.parse(readFileSync(scenarioFile, 'utf8'))
/** @type {Record<string, string[][]>} */
const traces = JSON.parse(readFileSync(traceFile, 'utf8'))

/** @type {Record<string, string>} */
const reasons = JSON.parse(readFileSync(join(folder, 'differences.json'), 'utf8'))

let [equal, different, intended] = [0, 0, 0]
for (const scenario of scenarios) {
  if (wanted !== undefined && !wanted.includes(scenario.id)) continue
  const trace = await runScenario(scenario)
  if (values.print) console.log(JSON.stringify(trace, undefined, 2))
  const differences = compare(scenario, traces[scenario.id] ?? [], trace)
  const reason = reasons[scenario.id]
  if (differences.length === 0) equal++
  else if (reason !== undefined) {
    intended++
    console.log(`${scenario.id} differs on purpose: ${reason}\n`)
  } else {
    different++
    console.log(`${scenario.id}: ${scenario.title}\n${differences.join('\n')}\n`)
  }
}
console.log(`${equal} equal, ${intended} different on purpose, ${different} different`)
if (different > 0) process.exitCode = 1

/**
 * @param {import('../test/otp/runner/scenario.ts').Scenario} scenario
 * @param {readonly (readonly string[])[]} expected
 * @param {readonly (readonly string[])[]} actual
 */
function compare({ steps }, expected, actual) {
  const places = ['the start', ...steps.map((step) => JSON.stringify(step)), 'the end']
  return places.flatMap((place, at) => {
    const [otp, troupe] = [expected[at], actual[at]].map((events) => (events ?? ['no such list']).join(', '))
    return otp === troupe ? [] : [`  after ${place}\n    OTP:    ${otp}\n    Troupe: ${troupe}`]
  })
}
