import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { unknownNames } from '../../scripts/canary-names.mjs'
import { CANARIES } from '../canary/canaries.mjs'
import { root } from '../process/os-process.ts'

test('for at least 20 planted bugs, test/canary/found.json has a seed with which the random simulation finds the bug', () => {
  const found: object = JSON.parse(readFileSync(join(root, 'test/canary/found.json'), 'utf8'))
  const names = CANARIES.map(({ name }) => name)
  const seeds = Object.keys(found)
  expect(seeds.filter((name) => !names.includes(name))).toEqual([])
  expect(seeds.length).toBeGreaterThanOrEqual(20)
})

test('the check of planted bugs finds names that are not in scope, and accepts imports and globals', () => {
  const text = `import { known } from './known.js'
    export class Table {
      #open(interval) { return known(interval, Math.max(1, 2), undefined) }
      seal(handover) { return this.#open(interval.from) ?? this.#close({ handover, until }) }
    }`
  expect(unknownNames(text)).toEqual(['interval', '#close', 'until'])
})

test('planted bugs name only test suites that exist', () => {
  const files = readdirSync(join(root, 'test'), { recursive: true, encoding: 'utf8' }).map((file) => `test/${file}`)
  const suites = CANARIES.flatMap((canary) => ('suite' in canary ? [canary.suite] : []))
  expect(suites.filter((suite) => !files.some((file) => file.includes(suite)))).toEqual([])
})
