import { execFile } from 'node:child_process'
import { readdirSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect, test } from 'vitest'
import { root } from '../process/os-process.ts'
import { OUTPUT } from './output.ts'
import { exampleFile } from './program.ts'

/** This example runs until it is stopped. `cluster.test.ts` runs it. */
const SERVICE = '09-cluster.ts'

test('every example has a test', () => {
  const examples = readdirSync(join(root, 'examples')).filter((name) => name.endsWith('.ts'))
  expect(new Set(examples)).toEqual(new Set([...Object.keys(OUTPUT), SERVICE]))
})

// Run each example as a newcomer does: with the built package, in a process of its own, which must end by itself.
test.each(Object.entries(OUTPUT))('the example %s prints the expected output', async (name, lines) => {
  const { stdout } = await promisify(execFile)(process.execPath, [exampleFile(name)], { timeout: 120_000 })
  expect(stdout.trimEnd().split('\n')).toEqual(lines)
})
