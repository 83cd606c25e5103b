/** Compiles the probes of API reports against a package. */

import { spawnSync } from 'node:child_process'
import { mkdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { HELPERS, readReport } from './probes.mjs'

const COMPILER = fileURLToPath(new URL('../../node_modules/@typescript/native/bin/tsc', import.meta.url))
const compilerOptions = {
  strict: true,
  exactOptionalPropertyTypes: true,
  noEmit: true,
  skipLibCheck: true,
  target: 'es2022',
  lib: ['es2023', 'esnext.disposable'],
  types: ['node'],
  module: 'nodenext',
}

/**
 * @typedef {object} Entry
 * @property {string} version
 * @property {string} report the report of the release
 * @property {string} module the specifier of today's module
 * @property {readonly string[]} loose the names of the loose types that today's module exports
 * @property {readonly string[]} shared the names of `troupe` that the report may use without declaring them
 */

/**
 * Returns each claim that does not hold, with the compiler's reason.
 * @param {readonly Entry[]} entries oldest first
 * @param {import('./probes.mjs').Growth} growth
 * @param {string} folder for the programs; it is emptied first
 * @returns {{ version: string, module: string, claim: string, reason: string }[]}
 */
export function findBreaks(entries, growth, folder) {
  rmSync(folder, { recursive: true, force: true })
  mkdirSync(folder, { recursive: true })
  // Most probes are the same in all releases. The newest release keeps such a probe.
  const seen = new Set()
  const programs = entries
    .toReversed()
    .map((entry) => linesOf(entry, growth, seen))
    .reverse()
  for (const [at, lines] of programs.entries())
    writeFileSync(join(folder, `${at}.ts`), [...lines.map(({ code }) => `${code};`), HELPERS].join('\n'))
  writeFileSync(join(folder, 'tsconfig.json'), JSON.stringify({ compilerOptions, include: ['*.ts'] }))
  const words = [COMPILER, '-p', '.', '--pretty', 'false']
  const { status, stdout, stderr } = spawnSync(process.execPath, words, {
    cwd: folder,
    encoding: 'utf8',
    maxBuffer: 2 ** 28,
  })
  const errors = [...stdout.matchAll(/^(\d+)\.ts\((\d+),\d+\): error (.*(?:\n .*)*)/gm)]
  if (status !== 0 && errors.length === 0) throw new Error(`the compiler has failed: ${stdout}${stderr}`)
  return errors.map(([, file, line, reason = '']) => ({
    version: entries[Number(file)]?.version ?? '',
    module: entries[Number(file)]?.module ?? '',
    claim: programs[Number(file)]?.[Number(line) - 1]?.claim ?? '',
    reason,
  }))
}

/**
 * @param {Entry} entry
 * @param {import('./probes.mjs').Growth} growth
 * @param {Set<string>} seen the probes that other programs have
 */
function linesOf({ report, module, loose, shared }, growth, seen) {
  const { names, imports, probes } = readReport(report, growth, loose)
  const own = [...new Set([...names, ...loose.map((name) => `Exact${name}`)])]
  const others = shared.filter((name) => !own.includes(name) && !imports.some((line) => line.includes(` ${name} `)))
  return [
    ...own.map((name) => ({ claim: `${name} is exported`, code: `import { ${name} } from '${module}'` })),
    ...others.map((name) => ({ claim: `troupe exports ${name}`, code: `import { ${name} } from 'troupe'` })),
    ...imports.map((code) => ({ claim: 'the types of other packages are installed', code })),
    // A released shape, `$Name`, differs from one release to the next.
    ...probes.filter(({ code }) => /(?<!\$)\$[A-Z]/.test(code) || seen.size < seen.add(module + code).size),
  ]
}
