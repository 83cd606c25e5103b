import { existsSync } from 'node:fs'
import { join, posix } from 'node:path'
import { expect, test } from 'vitest'
import { KEYWORDS } from '../../site/keywords.ts'
import { documents, filesBelow, textOf } from '../guide/blocks.ts'
import { root } from '../process/os-process.ts'

interface Link {
  readonly target: string
  readonly anchor: string | undefined
}

function proseOf(document: string): string {
  return textOf(document).replace(/^```.*?^```/gms, '')
}

/** The relative links of a page, with targets from the root of the repository. */
function linksOf(document: string): readonly Link[] {
  return Array.from(proseOf(document).matchAll(/\]\(([^)\s:]+)\)/g), ([, link = '']) => {
    const [path = '', anchor] = link.split('#')
    return { target: path === '' ? document : posix.join(posix.dirname(document), path), anchor }
  })
}

const anchors = new Map(documents.map((document) => [document, anchorsOf(document)]))

/** The anchors of a page as GitHub makes them: a repeated heading gets a number. */
function anchorsOf(document: string): ReadonlySet<string> {
  const prose = proseOf(document)
  const found = new Set<string>()
  for (const [, heading = ''] of prose.matchAll(/^#+ (.*)$/gm)) {
    const text = heading.replace(/\[([^\]]*)\]\([^)]*\)/g, '$1').toLowerCase()
    const first = text.replace(/[^\p{L}\p{N}_ -]/gu, '').replaceAll(' ', '-')
    let anchor = first
    for (let repeat = 1; found.has(anchor); repeat++) anchor = `${first}-${repeat}`
    found.add(anchor)
  }
  for (const [, id = ''] of prose.matchAll(/<a (?:id|name)="([^"]+)"/g)) found.add(id)
  return found
}

function isBroken({ target, anchor }: Link): boolean {
  return anchor === undefined ? !existsSync(join(root, target)) : anchors.get(target)?.has(anchor) !== true
}

test('each relative link leads to a file, and to a heading in it', () => {
  const broken = documents.flatMap((document) =>
    linksOf(document)
      .filter(isBroken)
      .map(({ target, anchor = '' }) => `${document}: ${target}#${anchor}`),
  )
  expect(broken).toEqual([])
})

test('the README links only to files that the package has', () => {
  const { files }: { files: string[] } = JSON.parse(textOf('package.json'))
  expect(linksOf('README.md').filter(({ target }) => !files.includes(target.split('/')[0] ?? ''))).toEqual([])
})

test.each([
  ['docs/README.md', 'docs/guide'],
  ['docs/reference/README.md', 'docs/reference'],
  ['docs/decisions/README.md', 'docs/decisions'],
])('the index %s leads to each page in %s', (index, folder) => {
  const listed = [index, ...linksOf(index).map(({ target }) => target)]
  expect(filesBelow(folder).filter((page) => !listed.includes(page) && !page.includes('/api/'))).toEqual([])
})

test('each section for which the search has keywords exists', () => {
  const sections = Object.entries(KEYWORDS).flatMap(([page, words]) =>
    Object.keys(words).map((anchor) => ({ target: `docs/${page}.md`, anchor })),
  )
  expect(sections.filter(isBroken)).toEqual([])
})

test('no page of the API reference has more than 1,500 lines', () => {
  expect(filesBelow('docs/reference/api').filter((page) => textOf(page).split('\n').length > 1_500)).toEqual([])
})

test('the API reference lists an inherited method only with the type that declares it', () => {
  const inherited = /^#+ Inherited from\n\n(?!.*constructor)/m
  expect(filesBelow('docs/reference/api').filter((page) => inherited.test(textOf(page)))).toEqual([])
})

const GENERATED = /^docs\/reference\/(api\/.*|cli|engines|errors|limits|map-operations|metrics|options|traces)\.md$/
const WRITTEN = documents.filter((page) => /^docs\/(guide|reference)\//.test(page) && !GENERATED.test(page))

// Words are counted as `wc -w` counts them.
test.each([
  ['the guides have', 43_999, filesBelow('docs/guide')],
  ['the guides and the written reference have', 99_999, WRITTEN],
  ['ARCHITECTURE.md has', 1_500, ['ARCHITECTURE.md']],
])('%s at most %i words, with code and tables', (_, most, pages) => {
  expect(pages.map(textOf).join(' ').trim().split(/\s+/).length).toBeLessThanOrEqual(most)
})
