import { readdirSync, readFileSync } from 'node:fs'
import { createRequire } from 'node:module'
import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { VERSION } from '../../src/platform/system/version.ts'

test('the code knows the version of the package', () => {
  expect(VERSION).toBe(JSON.parse(readFileSync(new URL('../../package.json', import.meta.url), 'utf8')).version)
})

test('the package returns every text unchanged, although it decodes without the addon of msgpackr', async () => {
  const { defineMap, memoryDriver, open } = createRequire(import.meta.url)('../../bundle/index.cjs')
  const troupe = await open({ driver: memoryDriver() })
  const texts = troupe.map(defineMap('texts'))
  const isKept = fc.property(fc.string({ unit: 'binary', maxLength: 300, size: 'max' }), async (text) => {
    await texts.set('key', [text, { [`_${text}`]: text }])
    expect((await texts.get('key')).value).toEqual([text, { [`_${text}`]: text }])
  })
  await fc.assert(isKept, { seed: 1, examples: [['\ufeff'], [`\ufeff${'long'.repeat(100)}`]] })
  await troupe.close()
})

test('the command `troupe` loads the tables of `string-width` only on demand', () => {
  const shared = new URL('../../bundle/platform/shared/', import.meta.url)
  const read = (file: string): string => readFileSync(new URL(file, shared), 'utf8')
  const [chunk, ...others] = readdirSync(shared).filter((file) => read(file).includes('RGI_Emoji'))
  expect(others).toEqual([])
  const uses = read('../../cli/any-command.cjs').match(new RegExp(`.*/${chunk}.*`, 'g'))
  expect(uses).toEqual([expect.stringMatching(/^async function loadLayout/)])
})
