import { expect, test } from 'vitest'
import { IS_CAMPAIGN } from '../../campaign.ts'
import { hasWine, runUnderWine } from './wine.ts'

const QUICK = ['--project', 'core', '--tagsFilter', '!long', '--tagsFilter', '!campaign']
/** The quick tests that use files, sockets or processes. The campaign runs all. */
const SHARE = [
  'smoke/cluster',
  'unit/platform',
  'unit/tool/cli',
  'unit/tool/telemetry',
  'unit/integration',
  'golden',
  'house',
]

/** Returns the number of tests that have passed. Rejects if one fails. */
async function passed(selection: readonly string[]): Promise<number> {
  const output = await runUnderWine(['scripts/test.mjs', '--maxWorkers', '1', ...selection])
  const [count] = /^\d+ passed, 0 failed, \d+ skipped$/m.exec(output) ?? []
  if (count === undefined) throw new Error(/^failed: .*/ms.exec(output)?.[0] ?? output)
  console.log(`under Wine: ${count}`)
  return Number.parseInt(count, 10)
}

test.runIf(hasWine)("the README's program, backups and workers run with Node for Windows", async () => {
  expect(await passed(['test/process/system/programs'])).toBeGreaterThanOrEqual(8)
})

test.runIf(hasWine)(
  'the quick tests pass with Node for Windows, also three nodes with a kill',
  { timeout: 2_400_000 },
  async () => {
    expect(await passed([...QUICK, ...(IS_CAMPAIGN ? [] : SHARE.map((path) => `test/${path}`))])).toBeGreaterThan(800)
  },
)
