import { join } from 'node:path'
import { afterEach, expect, test } from 'vitest'
import { endAll, OsProcess } from '../os-process.ts'

afterEach(endAll)

test.runIf(process.platform === 'linux')('disks, locks and real programs work on the branches for macOS', async () => {
  const fake = { NODE_OPTIONS: `--require "${join(import.meta.dirname, 'fake-macos.cjs')}"` }
  const words = [
    'scripts/test.mjs',
    'test/unit/platform/disk',
    'test/process/system/programs',

    '--reporter=tap-flat',
  ]
  const { code, stdout, stderr } = await new OsProcess(process.execPath, words, fake, { terminal: true }).ended
  if (code !== 0) throw new Error(/^failed: .*/ms.exec(stdout)?.[0] ?? stderr)
  // This test runs only if the fake is in effect.
  expect(stdout).toMatch(/^ok .* a Mac that has changed its name(?!.*SKIP)/m)
})
