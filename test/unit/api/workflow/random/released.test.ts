/** Random runs that a released version has begun. Its own build is the control. */

import { expect, test } from 'vitest'
import { RELEASES } from '../../../../../scripts/released/releases.mjs'
import { IS_CAMPAIGN, sizeOf } from '../../../../campaign.ts'
import { loadBuild } from './builds.ts'
import { Execution, TODAY } from './execute.ts'
import { type Dialect, generate } from './generate.ts'
import { type Comparison, disagreement } from './outcome.ts'
import type { Program } from './program.ts'

const RUNS = sizeOf('workflow-versions', 100)

type Release = Exclude<Dialect, 'today'>

/** The same program, except that nothing executes the run between its two moves. */
function downBetweenMoves(program: Program): Program {
  const [first, second] = program.happenings.filter((each) => each.kind === 'move')
  if (first === undefined || second === undefined) return program
  const move = { ...first, downtime: second.at + (second.downtime ?? 0) - first.at }
  return { ...program, happenings: [move, ...program.happenings.filter((each) => each.kind !== 'move')] }
}

test.each<[string, [Release, ...Release[]], number]>([
  ['0.3.0 has begun', ['0.3.0'], 0.4],
  ['0.4.0 has begun', ['0.4.0'], 0.4],
  ['0.3.0 has begun and 0.4.0 has continued', ['0.3.0', '0.4.0'], 0.2],
  ['0.5.0 has begun', ['0.5.0'], 1],
])('random runs that %s end as they do without an upgrade', { tags: 'long' }, async (_, releases, share) => {
  const builds = await Promise.all(releases.map((release) => loadBuild(RELEASES[release])))
  let upgraded = 0
  let seed = 0
  let isUpgraded = false
  const compare: Comparison = async (program) => {
    const control = new Execution(program, builds)
    let expected = await control.outcome()
    const state = control.states[builds.length - 1]
    isUpgraded = state === 'running' || state === 'waiting' || state === 'paused'
    // Version 0.4.0 has paused some runs of 0.3.0 by mistake. They must go on as they do under 0.3.0.
    if (state === 'paused' && builds.length > 1)
      expected = await new Execution(downBetweenMoves(program), builds.slice(0, 1)).outcome()
    return { expected, actual: await new Execution(program, [...builds, TODAY]).outcome() }
  }
  // A run that has ended before the upgrade must stay as it is too, but does not count.
  while (upgraded < RUNS * share) {
    const report = await disagreement(generate(++seed, releases[0]), compare)
    expect(report, `seed ${seed}, in which move ${builds.length} is the upgrade`).toBeUndefined()
    if (isUpgraded) upgraded++
  }
  if (IS_CAMPAIGN) console.log(`${upgraded} of ${seed} runs were unfinished at the upgrade.`)
})
