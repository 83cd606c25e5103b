import { expect, test } from 'vitest'
import { blocks, filesBelow, textOf } from './blocks.ts'
import { PATTERNS } from './patterns.ts'
import { STOPS } from './tour-page.ts'

const guides = filesBelow('docs/guide')

function rowsOf(document: string): readonly (readonly string[])[] {
  const rows = textOf(document).match(/^\|.*\|$/gm) ?? []
  return rows.map((row) =>
    row
      .split('|')
      .slice(1, -1)
      .map((cell) => cell.replace(/ \(\d+\)/, '').trim()),
  )
}

test('each pattern of the README has a link, a line of code and a stop of the tour', () => {
  expect(PATTERNS.filter(({ code }) => code === '')).toEqual([])
  expect(['Start', ...PATTERNS.map(({ title }) => title)]).toEqual(STOPS.map(({ title }) => title))
})

test('the code that a stop of the tour shows is in the first program that the stop names', () => {
  const shown = STOPS.flatMap(({ text }) => {
    const [, code] = /^```js\n(.*?)\n```/ms.exec(text) ?? []
    const [file = ''] = /examples\/tour\/\w+\.mjs/.exec(text) ?? []
    return code?.split('\n').map((line) => ({ file, line })) ?? []
  })
  expect(shown).not.toEqual([])
  expect(shown.filter(({ file, line }) => !textOf(file).includes(line))).toEqual([])
})

test('the figures of the README are those of the page on performance', () => {
  const figures = rowsOf('README.md').filter(([, troupe = '']) => /^\*\*[\d,]+\*\*$/.test(troupe))
  expect(figures).not.toEqual([])
  for (const row of figures) expect(rowsOf('docs/reference/performance.md')).toContainEqual(row)
})

test('no page tells the reader to install the package by its name, which is not on npm', () => {
  const pages = ['README.md', 'examples/README.md', ...guides]
  const installs = /\b(npm|pnpm|yarn|bun) (i|install|add)( [^\s#`]+)* troupe(@(?!file:)\S+)?(\s|`|$)/
  expect(pages.filter((page) => installs.test(textOf(page)))).toEqual([])
})

test('the home page of the site shows the first program of the README', () => {
  expect(blocks('site/home.md', 'js')).toEqual(blocks('README.md', 'js').slice(0, 1))
})
