/**
 * Runs the examples one after the other, and shows their output.
 *
 *   npm run examples              all of them
 *   npm run examples -- 03 lock   those whose name contains one of the words
 */

import { spawnSync } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'

/** This example runs until it is stopped, so the script leaves it out. */
const SERVICE = '09-cluster.ts'

const folder = join(import.meta.dirname, '../../examples')
const words = process.argv.slice(2)
const names = readdirSync(folder)
  .filter((name) => name.endsWith('.ts') && name !== SERVICE)
  .filter((name) => words.length === 0 || words.some((word) => name.includes(word)))
if (names.length === 0)
  console.error(`No example has ${words.join(' or ')} in its name. Start ${SERVICE} by hand: see its first lines.`)

const failed = names.filter((name) => {
  console.log(`\n== examples/${name}`)
  const { status } = spawnSync(process.execPath, [join(folder, name)], { stdio: 'inherit' })
  if (status !== 0) console.log(`exit code ${status}`)
  return status !== 0
})
process.exitCode = names.length > 0 && failed.length === 0 ? 0 : 1
