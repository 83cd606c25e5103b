/** Takes the samples of a release from git, with the tables in which its own tests said how to run them. */

import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { filesOf, RELEASES } from '../../scripts/released/releases.mjs'
import { root } from '../process/os-process.ts'
import { blocksIn } from './blocks.ts'
import type { Pages } from './pages/page.ts'
import { apiProgram, examplesIn, patternPrograms } from './programs.ts'

export interface Release {
  readonly version: string
  /** Where the files are. Their imports of `troupe` resolve to today's package. */
  readonly folder: string
  readonly textOf: (path: string) => string
  readonly pages: Pages
  /** The programs of the API reference and of the README's patterns, by their names. */
  readonly others: Readonly<Record<string, string>>
  /** The lines that each example prints. */
  readonly output: Readonly<Record<string, readonly string[]>>
}

const PATHS = ['README.md', 'docs/guide', 'docs/reference', 'examples', 'test/guide', 'test/examples']

export async function unpack(version: keyof typeof RELEASES): Promise<Release> {
  const folder = join(root, 'temp', 'released', version)
  const files = filesOf(RELEASES[version], PATHS)
  const textOf = (path: string): string => files.get(path) ?? ''
  for (const [path, text] of [...helpers(folder), ...(version === '0.1.0' ? firstTables(textOf) : [])])
    files.set(path, text)
  rmSync(folder, { recursive: true, force: true })
  for (const [path, text] of files) {
    mkdirSync(dirname(join(folder, path)), { recursive: true })
    writeFileSync(join(folder, path), text)
  }
  const { PAGES, API_READER } = await import(join(folder, 'test/guide/pages.ts'))
  const { OUTPUT } = await import(join(folder, 'test/examples/output.ts'))
  // The reference of 0.2.0 has no blocks but examples.
  const examples = [...files]
    .filter(([path]) => path.startsWith('docs/reference/api/'))
    .flatMap(([, text]) => (version === '0.2.0' ? blocksIn(text, 'ts') : examplesIn(text)))
  const patterns = 'test/guide/patterns.ts'
  const others = {
    ...(API_READER && { api: apiProgram(API_READER, examples) }),
    ...(files.has(patterns) && patternPrograms(await import(join(folder, patterns)))),
  }
  return { version, folder, textOf, pages: PAGES, others, output: OUTPUT }
}

/** The modules that the tables import. Today's helpers start the servers. */
function helpers(folder: string): readonly [path: string, text: string][] {
  const servers = ['engine', 'adapter'].flatMap((place) =>
    ['etcd', 'nats'].map((engine): [string, string] => [
      `test/${place}/${engine}-server.ts`,
      `export * from '../../../../../test/adapter/${engine}-server.ts'`,
    ]),
  )
  return [...servers, ['test/process/os-process.ts', `export const root = ${JSON.stringify(folder)}`]]
}

/** Version 0.1.0 has its tables within its tests, and they close the Troupe of each page. */
function firstTables(textOf: Release['textOf']): readonly [path: string, text: string][] {
  const [pages] = /^const WAIT.*?^}$/ms.exec(textOf('test/guide/guide.test.ts')) ?? []
  const [output] = /^const OUTPUT.*?^}$/ms.exec(textOf('test/examples/examples.test.ts')) ?? []
  const table = `import { expect } from 'vitest'
    ${pages?.replace('const PAGES', 'const pages')}
    export const PAGES = Object.fromEntries(Object.entries(pages).map(([name, page]) => [
      name === 'README.md' ? name : 'docs/guide/' + name,
      { ...page, end: page.end + '\\nawait troupe.close()' },
    ]))`
  return [
    ['test/guide/pages.ts', table],
    ['test/examples/output.ts', `export ${output}`],
  ]
}
