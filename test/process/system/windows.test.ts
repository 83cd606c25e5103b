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

async function expectToPass(selection: readonly string[]): Promise<void> {
  const output = await runUnderWine(['scripts/test.mjs', '--maxWorkers', '1', ...selection])
  const [count] = /^\d+ passed, 0 failed, \d+ skipped$/m.exec(output) ?? []
  expect(count, /^failed: .*/ms.exec(output)?.[0] ?? output).toBeDefined()
  console.log(`under Wine: ${count}`)
}

test.runIf(hasWine)("the README's program, backups and workers run with Node for Windows", () =>
  expectToPass(['test/process/system/programs']),
)

test.runIf(hasWine)(
  'the quick tests pass with Node for Windows, also three nodes with a kill',
  { timeout: 2_400_000 },
  () => expectToPass([...QUICK, ...(IS_CAMPAIGN ? [] : SHARE.map((path) => `test/${path}`))]),
)
