/** Only the state machine, the formats and the upgrade of directories know the levels of versions before 0.5.0. */

import { readdirSync, readFileSync } from 'node:fs'
import { fileURLToPath } from 'node:url'
import { expect, test } from 'vitest'
import { SINCE } from '../../src/native/engine/machine/former/rules.ts'
import { LOWEST_LEVEL } from '../../src/native/format/command/level.ts'

const SOURCE = fileURLToPath(new URL('../../src/', import.meta.url))
const MAY_KNOW = /^native\/(engine\/machine\/|format\/|engine\/cluster\/node\/join\/upgrade-directory\.ts$)/
/** A constant of such a level, or its number after the word: in a text, a comparison or a field. */
const LOW_LEVEL = /\bLEVEL_0_[1-4]\b|\bFIRST_LEVEL\b|[lL]evel(?: |: | [<>]=? | [=!]== )[1-5]\b/

test.each(['LEVEL_0_4', 'FIRST_LEVEL', 'below level 5', 'groups.level >= 3', '{ level: 1 }'])(
  'the rule finds `%s`',
  (text) => expect(text).toMatch(LOW_LEVEL),
)

test('no other file of the source names a level below that of version 0.5.0', () => {
  const files = readdirSync(SOURCE, { recursive: true, encoding: 'utf8' })
    .map((file) => file.replaceAll('\\', '/'))
    .filter((file) => file.endsWith('.ts') && !MAY_KNOW.test(file))
  expect(files.length).toBeGreaterThan(1000)
  expect(files.filter((file) => LOW_LEVEL.test(readFileSync(SOURCE + file, 'utf8')))).toEqual([])
})

test('the state machine compares with old levels only by the names of rules that each new entry has', () => {
  const machine = `${SOURCE}native/engine/machine/`
  const files = readdirSync(machine, { recursive: true, encoding: 'utf8' }).filter(
    (file) => file.endsWith('.ts') && !file.startsWith('former'),
  )
  const oldLevel = /\bLEVEL_0_[1-5]\b|[lL]evel (?:[<>]=?|[=!]==) [1-6]\b/
  expect(files.length).toBeGreaterThan(50)
  expect(files.filter((file) => oldLevel.test(readFileSync(machine + file, 'utf8')))).toEqual([])
  expect(Math.max(...Object.values(SINCE))).toBeLessThanOrEqual(LOWEST_LEVEL)
})
