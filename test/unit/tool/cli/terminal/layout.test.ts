import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { columns, inTree, loadLayout } from '../../../../../src/tool/cli/terminal/layout.ts'

const FAMILY = '👨‍👩‍👧'

test('columns stay aligned with Japanese names, emoji and combining accents', async () => {
  const rows = [
    ['NAME', 'KEYS'],
    ['山田太郎', '1'],
    [FAMILY, '2'],
    ['e\u0301te\u0301', '3'],
  ]
  expect((await columns(rows)).split('\n')).toEqual([
    'NAME      KEYS',
    '山田太郎  1',
    `${FAMILY}        2`,
    'e\u0301te\u0301       3',
  ])
})

test('a text is cut to its width on the terminal, and never within a character', async () => {
  const layout = await loadLayout(6)
  expect(layout.cut('東京都')).toBe('東京都')
  expect(layout.cut('東京都庁')).toBe('東京…')
  expect(layout.cut(FAMILY.repeat(4))).toBe(`${FAMILY}${FAMILY}…`)
  expect(layout.cut('abcdefg')).toBe('abcde…')
})

test('a table leaves out the columns for which wide characters leave no room', async () => {
  const layout = await loadLayout(12)
  expect(layout.fitted([['abcd', 'efgh']])).toEqual(['abcd  efgh'])
  expect(layout.fitted([['山田太郎', 'efgh']])).toEqual(['山田太郎'])
})

test('the last column is wrapped by its width, and continues below its beginning', async () => {
  const layout = await loadLayout(15)
  expect(layout.columns([['名前', '東京 大阪 京都']]).split('\n')).toEqual(['名前  東京 大阪', '      京都'])
})

test('no line of a fitted table is wider than the terminal', async () => {
  const cell = fc.string({ unit: fc.constantFrom('a', ' ', '山', 'ｶ', '🎉', FAMILY, '\n'), maxLength: 12 })
  const rows = fc.array(fc.tuple(cell, cell, cell), { minLength: 1, maxLength: 4 })
  const fits = fc.property(rows, fc.integer({ min: 1, max: 50 }), async (given, width) => {
    const layout = await loadLayout(width)
    for (const line of layout.fitted(given)) expect(layout.widthOf(line)).toBeLessThanOrEqual(width)
  })
  await fc.assert(fits, { numRuns: 30 })
})

test('a tree has each item behind its parent, and siblings in their order', () => {
  const items = [{ id: 'c', parent: 'a' }, { id: 'a' }, { id: 'b' }, { id: 'd', parent: 'c' }, { id: 'e', parent: 'a' }]
  const placed = inTree(items, (item) => item).map(([{ id }, depth]) => `${id}${depth}`)
  expect(placed).toEqual(['a0', 'c1', 'd2', 'e1', 'b0'])
})
