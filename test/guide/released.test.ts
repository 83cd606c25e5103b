/**
 * The examples and the samples of the last release compile strictly against today's package, and print what they did.
 *
 * These are only compiled: the pages that need another server than etcd or NATS, the fragments of the API reference,
 * and the examples in subfolders, which need a browser, or a cluster and its operator.
 */

import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { endAll, OsProcess, until } from '../process/os-process.ts'
import { blocksIn } from './blocks.ts'
import { SERVERS } from './pages/page.ts'
import { canRun, compile, compileFolder, nameOf, programOf, run } from './programs.ts'
import { unpack } from './release.ts'

const { folder, textOf, pages, others, output } = await unpack()

afterAll(endAll)

describe('the manual of the last release', () => {
  const compiled = join(folder, 'programs')
  const runnable = Object.entries(pages).filter(([, page]) => !page.isOnlyCompiled)
  const [readme] = blocksIn(textOf('README.md'), 'js')
  const ofReadme = Object.entries({
    // It runs twice, and keeps its data.
    first: ['sent to ann', 'visit 2'],
    patterns: ['Ann 1 1 scheduler 1 tea tea-parcel'],
  })
  let complaints: string
  let printed: ReadonlyMap<string, readonly string[]>

  beforeAll(async () => {
    const needed = Object.entries(SERVERS).filter(([name]) =>
      runnable.some(([, page]) => page.needs === name && canRun(page)),
    )
    const servers = await Promise.all(needed.map(([, engine]) => engine.start()))
    try {
      const sources = Object.entries(pages).map(([path, page]) => [
        nameOf(path),
        // That manual gives a Keyv to cache-manager 7, whose types need Keyv 5.
        programOf(textOf(path), page, servers)
          .replace("from 'keyv'", "from 'keyv-5'")
          .replace("from 'cache-manager'", "from 'cache-manager-7'"),
      ])
      complaints = await compile(compiled, { ...Object.fromEntries(sources), ...others })
      writeFileSync(join(compiled, 'first.mjs'), readme ?? '')
      printed = await run(compiled, [
        ...runnable.filter(([, page]) => canRun(page)).map(([path]) => [path, `${nameOf(path)}.mjs`] as const),
        ['first', 'first.mjs'],
        ['first', 'first.mjs'],
        ['patterns', 'own-patterns.mjs'],
      ])
    } finally {
      for (const server of servers) await server.end()
    }
  })

  test('has no type errors', () => {
    expect(complaints).toBe('')
  })

  test.for(runnable)('has a program in %s that prints what it did', ([path, page], { skip }) => {
    skip(!canRun(page), `needs ${page.needs}`)
    expect(printed.get(path)).toEqual(page.prints ?? [])
  })

  test.for(ofReadme)('has a README whose program `%s` prints what it did', ([name, lines]) => {
    expect(printed.get(name)).toEqual(lines)
  })
})

describe('the examples of the last release', () => {
  const programOf = (name: string): string => join(folder, 'compiled', name.replace(/ts$/, 'js'))
  let complaints: string

  beforeAll(async () => {
    complaints = await compileFolder(join(folder, 'examples'), { checkJs: true, rootDir: '.', outDir: '../compiled' })
  })

  test('have no type errors', () => {
    expect(complaints).toBe('')
  })

  test.each(Object.entries(output))('include %s, which prints what it did', async (name, lines) => {
    const { stdout } = await promisify(execFile)(process.execPath, [programOf(name)], { timeout: 120_000 })
    expect(stdout.trimEnd().split('\n')).toEqual(lines)
  })

  test('include the service 09-cluster.ts, which does its nine jobs and ends on SIGTERM', async () => {
    const service = new OsProcess(process.execPath, [programOf('09-cluster.ts')])
    await service.says('alone is ready')
    await until(() => new Set(service.stdout.match(/did job .*/g)).size === 9)
    expect(await service.end('SIGTERM')).toMatchObject({ code: 0, stderr: '' })
  })
})
