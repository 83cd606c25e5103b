/**
 * Runs the files of tests that use fast-check, with other random values than the suites have.
 *
 *   npm run campaign -- properties                 seed 1
 *   npm run campaign -- properties --seed 7        another seed; the same seed gives the same values
 */

import { spawnSync } from 'node:child_process'
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { readOptions } from './usage.mjs'

const root = fileURLToPath(new URL('../', import.meta.url))
const { seed } = readOptions(import.meta.url, { seed: { type: 'string', default: '1' } })
const files = readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' })
  .map((file) => join('test', file))
  .filter((file) => file.endsWith('.test.ts') && readFileSync(join(root, file), 'utf8').includes("from 'fast-check'"))
const env = { ...process.env, CAMPAIGN: JSON.stringify({ name: 'properties', options: { seed } }) }
const { status } = spawnSync(process.execPath, [join(root, 'scripts/test.mjs'), ...files], { env, stdio: 'inherit' })
process.exitCode = status ?? 1
