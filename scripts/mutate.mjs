/**
 * Tests the unit tests with Stryker: changes each expression of a source file in turn, and lists the changes that no
 * test of the file's folder notices.
 *
 *   npm run campaign -- mutate src/base/backoff.ts
 *   npm run campaign -- mutate src/call/retry.ts --tests test/unit/adapter    lets other tests search
 *
 * The first run installs Stryker into node_modules/.cache, because no other command needs its many packages.
 */

import { spawnSync } from 'node:child_process'
import { existsSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { parseArgs } from 'node:util'

const VERSION = '10.3.0'

const root = dirname(dirname(fileURLToPath(import.meta.url)))
const cache = join(root, 'node_modules/.cache', `stryker-${VERSION}`)
const packages = join(cache, 'node_modules/@stryker-mutator')
const { values, positionals: files } = parseArgs({ allowPositionals: true, options: { tests: { type: 'string' } } })

const wrong = files.find((file) => !/^src\/.*\.ts$/.test(file) || !existsSync(join(root, file)))
if (files.length === 0 || wrong !== undefined) {
  console.error(`Name one or more files below src/, such as src/base/backoff.ts; got ${wrong ?? 'none'}.`)
  process.exit(2)
}

if (!existsSync(packages)) {
  const names = ['core', 'vitest-runner'].map((name) => `@stryker-mutator/${name}@${VERSION}`)
  run('npm', ['install', '--prefix', cache, '--no-save', '--ignore-scripts', '--legacy-peer-deps', ...names])
}

const folders =
  values.tests === undefined ? files.map((file) => dirname(file).replace('src', 'test/unit')) : [values.tests]
const config = join(cache, 'stryker.json')
writeFileSync(
  config,
  JSON.stringify({
    mutate: files,
    testFiles: folders.map((folder) => `${folder}/**/*.test.ts`),
    testRunner: 'vitest',
    plugins: [join(packages, 'vitest-runner/dist/src/index.js')],
    reporters: ['clear-text', 'progress-append-only'],
    clearTextReporter: { reportTests: false, logTests: false },
    ignorePatterns: ['/bundle', '/dist', '/docs', '/temp'],
    tempDirName: 'temp/stryker',
    disableTypeChecks: false,
  }),
)
run(process.execPath, [join(packages, 'core/bin/stryker.js'), 'run', config])

/**
 * @param {string} command
 * @param {readonly string[]} words
 */
function run(command, words) {
  const { status } = spawnSync(command, words, { cwd: root, stdio: 'inherit' })
  if (status !== 0) process.exit(status ?? 1)
}
