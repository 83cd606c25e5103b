import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { MACHINE_LIMITS } from '../../src/native/engine/machine/table/limits.ts'
import { golden, pageWithTable } from './golden.ts'

const LIMIT = /\/\*\* (?<meaning>[^*]+) \*\/\n {2}readonly (?<name>\w+): number/g

test('the reference page lists every limit of a shard', () => {
  const source = readFileSync(new URL('../../src/native/engine/machine/table/limits.ts', import.meta.url), 'utf8')
  const meanings = new Map(Array.from(source.matchAll(LIMIT), ({ groups }) => [groups?.name, groups?.meaning ?? '']))
  const rows = Object.entries({ ...MACHINE_LIMITS }).map(([name, limit]) => {
    return [meanings.get(name) ?? `${name} has no sentence`, limit.toLocaleString('en-US')]
  })
  const path = 'docs/reference/limits.md'
  const found = pageWithTable(path, ['each shard keeps', 'at most'], rows)
  expect(found).toBe(golden(path, found))
  expect(found).not.toContain('has no sentence')
})
