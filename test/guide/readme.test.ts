import { expect, test } from 'vitest'
import { CANARIES } from '../canary/canaries.mjs'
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
  const figures = rowsOf('README.md').filter(([, troupe = '']) => /^\**[\d,]+\**$/.test(troupe))
  expect(figures).not.toEqual([])
  for (const row of figures) expect(rowsOf('docs/reference/performance.md')).toContainEqual(row)
})

test.each(['README.md', 'docs/reference/performance.md'])('in %s, a bold figure is the best of its row', (page) => {
  const wrong = rowsOf(page).filter(([title = '', ...cells]) => {
    const figures = cells.filter((cell) => cell !== '').map((cell) => Number(cell.replace(/[*,]/g, '')))
    // Only the table of processor time has costs instead of rates.
    const best = /^(idle|25 reads)/.test(title) ? Math.min(...figures) : Math.max(...figures)
    return cells.some((cell) => cell.startsWith('**') && Number(cell.replace(/[*,]/g, '')) !== best)
  })
  expect(wrong).toEqual([])
})

test('the README and the quick start install in the same way', () => {
  expect(blocks('docs/guide/start/quick-start.md', 'sh')[0]).toBe(blocks('README.md', 'sh')[0])
})

test('the README and the page on testing count the planted bugs', () => {
  for (const page of ['README.md', 'docs/reference/testing.md'])
    expect(textOf(page)).toContain(`${CANARIES.length} planted bugs`)
})

test('no page tells the reader to install the package by its name, which is not on npm', () => {
  const pages = ['README.md', 'examples/README.md', ...guides]
  const installs = /\b(npm|pnpm|yarn|bun) (i|install|add)( [^\s#`]+)* troupe(@(?!file:)\S+)?(\s|`|$)/
  expect(pages.filter((page) => installs.test(textOf(page)))).toEqual([])
})

test('the home page of the site shows the first program of the README', () => {
  expect(blocks('site/home.md', 'js')).toEqual(blocks('README.md', 'js').slice(0, 1))
})
