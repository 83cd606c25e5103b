/** Makes programs of the samples of a manual, compiles them against the built package, and runs them. */

import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { expect } from 'vitest'
import { DATA_PLACE, root } from '../process/os-process.ts'
import { blocksIn } from './blocks.ts'
import { type Page, type PageServer, SERVERS } from './pages/page.ts'

export function nameOf(document: string): string {
  return document.replaceAll('/', '-').replace('.md', '').toLowerCase()
}

export function canRun({ needs, isOnlyCompiled = false }: Page): boolean {
  return !isOnlyCompiled && (needs === undefined || SERVERS[needs].isInstalled)
}

/** All blocks of a page as one program, which uses the servers of the test. */
export function programOf(text: string, { reader = '', end = '' }: Page, servers: readonly PageServer[]): string {
  const program = [reader, ...blocksIn(text, 'ts'), end].join('\n')
  const addresses = servers.flatMap((server) => Object.entries(server.addresses))
  return addresses.reduce((code, [usual, present]) => code.replaceAll(usual, present), program)
}

/** The programs of the README's table of patterns. `own-patterns` lacks the line that needs another engine. */
export function patternPrograms({ PATTERNS, patternProgram }: typeof import('./patterns.ts')): Record<string, string> {
  const own = PATTERNS.filter(({ code }) => !code.includes('driver:'))
  return { patterns: patternProgram(PATTERNS), 'own-patterns': patternProgram(own) }
}

/** The code under the headings "Example" of a page of the API reference. Its other blocks are signatures. */
export function examplesIn(text: string): readonly string[] {
  const sections = text.split(/^(?=#+ |\*\*\*$)/m)
  return blocksIn(sections.filter((section) => /^#+ Examples?\n/.test(section)).join(''), 'ts')
}

/** The examples of the API reference as one program. Call it `api`, so that it may use names that it does not declare. */
export function apiProgram(reader: string, examples: readonly string[]): string {
  return [reader, ...examples.map((example, at) => `export async function example${at}() {\n${example}}`)].join('\n')
}

/** Empties the folder, compiles each source to `NAME.mjs` in it, and returns the compiler's errors. */
export async function compile(folder: string, sources: Readonly<Record<string, string>>): Promise<string> {
  rmSync(folder, { recursive: true, force: true })
  mkdirSync(folder, { recursive: true })
  for (const [name, source] of Object.entries(sources)) writeFileSync(join(folder, `${name}.mts`), source)
  // NestJS needs both.
  const errors = await compileFolder(folder, { experimentalDecorators: true, emitDecoratorMetadata: true })
  return errors.replace(/^\S*api\.mts.*(Cannot find name|No value exists in scope) .*\n/gm, '')
}

/** Compiles a folder strictly, and returns the compiler's errors. */
export function compileFolder(folder: string, options: object): Promise<string> {
  const compilerOptions = {
    strict: true,
    skipLibCheck: true,
    target: 'es2022',
    lib: ['esnext'],
    types: ['node'],
    module: 'nodenext',
    ...options,
  }
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify({ compilerOptions }))
  const compiler = join(root, 'node_modules/@typescript/native/bin/tsc')
  return promisify(execFile)(process.execPath, [compiler, '-p', folder]).then(
    () => '',
    ({ stdout, message }) => stdout || message,
  )
}

/** Run the engines without threads, which halves the processor time of the programs. */
const QUICK = { TROUPE_ENGINE: 'inline' }

/**
 * Runs programs of a folder one after the other in one process, and returns the lines that each prints. Programs with
 * the same name share a working directory.
 */
export async function run(
  folder: string,
  programs: readonly (readonly [name: string, module: string])[],
  environment: Readonly<Record<string, string>> = QUICK,
): Promise<ReadonlyMap<string, readonly string[]>> {
  const data = mkdtempSync(join(tmpdir(), 'troupe-guide-'))
  const steps = programs.map(([name, module], at) => {
    const directory = join(data, name)
    mkdirSync(directory, { recursive: true })
    const [place, address] = [directory, `${join(folder, module)}?${at}`].map((text) => JSON.stringify(text))
    return `console.log('\\n== ${name}')
      process.chdir(${place})
      await import(${address}).catch((error) => console.log('failed with', error))`
  })
  const main = join(folder, `main-${nameOf(programs[0]?.[0] ?? '')}.mjs`)
  // Node reports an unhandled rejection at the end of its turn, and the process then fails.
  writeFileSync(main, [...steps, 'setImmediate(() => process.exit())'].join('\n'))
  const env = { ...process.env, TROUPE_LOG_LEVEL: 'info', ...environment }
  const { stdout, stderr } = await promisify(execFile)(process.execPath, [main], { timeout: 240_000, env }).finally(
    () => rmSync(data, { recursive: true, force: true }),
  )
  // A busy machine can stop the event loop of the program, which is no fault of the page.
  const warnings = stderr
    .replace(DATA_PLACE, '')
    .split('\n')
    .filter((line) => line !== '' && !/EVENT_LOOP_BLOCKED|--trace-warnings/.test(line))
  expect(warnings).toEqual([])
  const outputs = stdout.split('\n== ').slice(1)
  return new Map(
    outputs.map((output) => {
      const [name = '', ...lines] = output.split('\n')
      return [name, lines.slice(0, -1)]
    }),
  )
}
