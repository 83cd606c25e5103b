/**
 * Checks that the package is ready to publish, and publishes nothing.
 *
 *   npm run release:check
 *
 * It packs the package, lints the packed file with publint and Are the Types Wrong, uses it in an empty project, and
 * makes a dry run of `npm publish` against a registry on this machine. It stops at the first check that fails.
 */

import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, readFileSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { dryRun } from './release/dry-run.mjs'
import { node, npm } from './release/run.mjs'
import { readOptions } from './usage.mjs'

readOptions(import.meta.url, {})

const root = dirname(dirname(fileURLToPath(import.meta.url)))
const tools = join(root, 'tools/release')
const { name, version, exports, peerDependenciesMeta } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8'))
const project = mkdtempSync(join(tmpdir(), 'troupe-release-'))
const packed = join(project, `${name}-${version}.tgz`)

const STEPS = {
  'install the linters': () => npm(tools, ['ci', '--prefer-offline']),
  'pack the package': () => npm(root, ['pack', '--ignore-scripts', '--pack-destination', project]),
  'lint the package with publint': () => exec(tools, ['publint', 'run', packed, '--strict']),
  'lint its types with attw': () => exec(tools, ['attw', packed, '--no-definitely-typed']),
  'install it in an empty project': install,
  'run the command': runCommand,
  "run the README's program": runProgram,
  'import and require each entry': loadEntries,
  'make a dry run of npm publish': () => dryRun(join(project, 'node_modules', name), project),
}

try {
  for (const [title, step] of Object.entries(STEPS)) {
    console.log(`${title} …`)
    await step()
  }
  console.log(`${name} ${version} passes all checks. Nothing was published.`)
} catch (error) {
  console.error(error instanceof Error ? error.message : error)
  process.exitCode = 1
} finally {
  rmSync(project, { recursive: true, force: true })
}

/**
 * Runs a command that is installed in the folder.
 * @param {string} folder
 * @param {string[]} words
 */
function exec(folder, words) {
  return npm(folder, ['exec', '--offline', '--no', '--', ...words])
}

async function install() {
  writeFileSync(join(project, 'package.json'), '{ "private": true }\n')
  await npm(project, ['install', '--offline', '--no-audit', packed])
}

async function runCommand() {
  const { stdout } = await exec(project, ['troupe', '--version'])
  assert(stdout.includes(version), `\`troupe --version\` must print ${version}, got ${stdout}`)
}

async function runProgram() {
  const [, program = ''] = /^```js\r?\n(.*?)^```/ms.exec(readFileSync(join(root, 'README.md'), 'utf8')) ?? []
  writeFileSync(join(project, 'app.mjs'), program)
  const stderr = `troupe: this node keeps its data in ${join(realpathSync(project), 'data')}\n`
  for (const visit of [1, 2])
    assert.deepEqual(await node(project, ['app.mjs']), { stdout: `sent to ann\nvisit ${visit}\n`, stderr })
}

/** Drivers and integrations need their optional peers, which the project borrows from this checkout. */
async function loadEntries() {
  for (const peer of Object.keys(peerDependenciesMeta)) {
    const link = join(project, 'node_modules', peer)
    mkdirSync(dirname(link), { recursive: true })
    symlinkSync(join(root, 'node_modules', peer), link, 'junction')
  }
  const entries = Object.keys(exports).flatMap((path) => (path.endsWith('.json') ? [] : [name + path.slice(1)]))
  const exportsBy = (/** @type {string} */ load) =>
    node(project, [
      '--eval',
      `(async () => {
        for (const entry of ${JSON.stringify(entries)}) console.log(entry, ...Object.keys(await ${load}(entry)).sort())
      })()`,
    ])
  assert.equal((await exportsBy('require')).stdout, (await exportsBy('import')).stdout)
}
