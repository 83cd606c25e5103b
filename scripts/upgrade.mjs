/**
 * Upgrades three real nodes to this version under load, one after the other, and checks that no acknowledged write is
 * lost and no call fails.
 *
 *   npm run upgrade
 *       from version 0.1.0
 *   npm run upgrade -- --from COMMIT
 *       from this commit of the repository, which is built at the first time
 */

import { spawnSync } from 'node:child_process'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { built, RELEASED } from './campaign/earlier-version.mjs'
import { readOptions } from './usage.mjs'

const root = dirname(dirname(fileURLToPath(import.meta.url)))
const { from } = readOptions(import.meta.url, { from: { type: 'string', default: RELEASED } })

const { status } = spawnSync(process.execPath, [join(root, 'scripts/test.mjs'), 'test/process/upgrade.test.ts'], {
  cwd: root,
  env: { ...process.env, CAMPAIGN: '1', UPGRADE_FROM: built(from) },
  stdio: ['ignore', 'inherit', 'inherit'],
})
process.exitCode = status ?? 1
