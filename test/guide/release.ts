/** Takes the samples of the last release from git, with the tables in which its own tests said how to run them. */

import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { filesOf, LAST_RELEASE } from '../../scripts/released/releases.mjs'
import { root } from '../process/os-process.ts'
import type { Pages } from './pages/page.ts'
import { apiProgram, examplesIn, patternPrograms } from './programs.ts'

export interface Release {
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
/** The exports that the changelog lists as gone, each with its comma. It also replaces `Driver` by `FacetDriver`. */
const GONE = /\b(keyValueConformance|simulate|simulateWorkload|checkLinearizable|History)\b,?/g

export async function unpack(): Promise<Release> {
  const folder = join(root, 'temp', 'released')
  const files = filesOf(LAST_RELEASE, PATHS)
  const textOf = (path: string): string => files.get(path) ?? ''
  for (const [path, text] of helpers(folder)) files.set(path, text)
  rmSync(folder, { recursive: true, force: true })
  for (const [path, text] of files) {
    mkdirSync(dirname(join(folder, path)), { recursive: true })
    writeFileSync(join(folder, path), text)
  }
  const { PAGES, API_READER } = await import(join(folder, 'test/guide/pages.ts'))
  const { OUTPUT } = await import(join(folder, 'test/examples/output.ts'))
  const examples = [...files]
    .filter(([path]) => path.startsWith('docs/reference/api/'))
    .flatMap(([, text]) => examplesIn(text))
    .filter((example) => example.search(GONE) < 0)
  const reader = API_READER.replace(GONE, '').replace(/\bDriver\b/g, 'FacetDriver')
  const patterns = patternPrograms(await import(join(folder, 'test/guide/patterns.ts')))
  const others = { api: apiProgram(reader, examples), ...patterns }
  return { folder, textOf, pages: PAGES, others, output: OUTPUT }
}

/** The modules that the tables import. Today's helpers start the servers. */
function helpers(folder: string): readonly [path: string, text: string][] {
  const servers = ['etcd', 'nats'].map((engine): [string, string] => [
    `test/adapter/${engine}-server.ts`,
    `export * from '../../../../test/adapter/${engine}-server.ts'`,
  ])
  return [...servers, ['test/process/os-process.ts', `export const root = ${JSON.stringify(folder)}`]]
}
