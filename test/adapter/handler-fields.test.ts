import { expect, test } from 'vitest'
import { memoryDriver } from '../../src/entry/driver.ts'
import { COMMON_FIELDS, fieldsOn } from './handler-fields.ts'

test("a handler sees the same fields on Troupe's own engine as on the others", async () => {
  expect(await fieldsOn(undefined)).toStrictEqual(COMMON_FIELDS)
})

test('a handler sees the same fields on the memory driver as on the engines', async () => {
  expect(await fieldsOn(memoryDriver())).toStrictEqual(COMMON_FIELDS)
})
