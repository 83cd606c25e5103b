/** Programs and scripts that were written for version 0.4.0, or an earlier one, find every name that they may use. */

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { memoryDriver, open } from '../../src/entry/index.ts'
import { COMMANDS } from '../../src/tool/cli/run.ts'
import { root } from '../process/os-process.ts'

interface Names {
  readonly exports: Readonly<Record<string, readonly string[]>>
  readonly members: readonly string[]
  readonly commands: readonly string[]
}

const released: Names = JSON.parse(readFileSync(join(root, 'test/fixture/dd6cb98/names.json'), 'utf8'))

test.each(Object.entries(released.exports))(
  '%s exports every name of version 0.4.0',
  { tags: 'long' },
  async (entry, names) => {
    const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
    const exported = await import(join(root, exports[entry.replace('troupe', '.')].default))
    expect(names.filter((name) => exported[name] === undefined)).toEqual([])
  },
)

test('a Troupe has every member of version 0.4.0', async () => {
  await using troupe = await open({ driver: memoryDriver() })
  expect(released.members.filter((name) => !(name in troupe))).toEqual([])
})

test('the command line has every command of version 0.4.0', () => {
  expect(COMMANDS.map(({ name }) => name)).toEqual(expect.arrayContaining([...released.commands]))
})
