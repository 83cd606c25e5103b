import { expect, test } from 'vitest'
import { OPTIONS } from '../../src/api/runtime/option-table.ts'
import { golden, pageWithTable } from './golden.ts'

test('the reference page of options describes every option', () => {
  const rows = Object.entries(OPTIONS).map(([name, option]) => [
    `\`${name}\``,
    option.variable === undefined ? '' : `\`${option.variable}\``,
    option.unit === undefined ? option.type : `${option.type} (${option.unit})`,
    option.default,
    option.meaning,
    option.cost,
  ])
  const path = 'docs/reference/options.md'
  const found = pageWithTable(path, ['option', 'variable', 'type', 'default', 'what it means', 'consequences'], rows)
  expect(found).toBe(golden(path, found))
})

test('the environment variable of each option is `TROUPE_` with the name of the option in capitals', () => {
  for (const [name, { variable }] of Object.entries(OPTIONS)) {
    if (variable === undefined) continue
    expect(variable).toBe(`TROUPE_${name.replaceAll(/[A-Z]/g, (capital) => `_${capital}`).toUpperCase()}`)
  }
})
