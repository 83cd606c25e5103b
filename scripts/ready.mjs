/**
 * Installs dependencies if they differ from the lockfile. Compiles `src` to `dist` and `test/workload` to `dist/workload`,
 * bundles `src` into `bundle`, and builds the web console into `dist/console`, if they are out of date.
 *
 * With `install` it builds nothing. With `package` it installs and builds only what the package needs: npm runs that
 * for an install from a git URL.
 */

import { spawnSync } from 'node:child_process'
import { existsSync, readdirSync, readFileSync, rmSync, statSync } from 'node:fs'
import { dirname, join, relative } from 'node:path'
import { fileURLToPath } from 'node:url'

const root = dirname(dirname(fileURLToPath(import.meta.url)))
const source = join(root, 'src')
const output = join(root, 'dist')
const consoleSource = join(root, 'console')
const consoleOutput = join(output, 'console')
const workloadOutput = join(output, 'workload')
const BUNDLE_SETTINGS = [
  'package.json',
  'package-lock.json',
  'tsconfig.json',
  'scripts/bundle.mjs',
  'scripts/bundle/chunks.mjs',
  'scripts/bundle/declarations.mjs',
  'scripts/bundle/kafka-client.mjs',
  'scripts/bundle/loaded.cjs',
  'scripts/bundle/native-cipher.mjs',
  'scripts/bundle/on-demand.mjs',
]

const [goal] = process.argv.slice(2)
const needsTools = goal !== 'package'

refuseOldNode()
if (!isInstalled()) install()
if (goal !== 'install') {
  if (needsTools && !isCompiled()) compile()
  if (needsTools && !areWorkloadsCompiled()) compileWorkloads()
  if (!isBundled()) bundle()
  if (!isConsoleBuilt()) buildConsole()
}

function refuseOldNode() {
  if (Number.parseInt(process.versions.node, 10) >= 26) return
  console.error(`Troupe needs Node 26 or newer; this is ${process.versions.node} (${process.execPath}).`)
  process.exit(1)
}

/**
 * Compares npm's record of what it installed with the lockfile. File times are of no use after a checkout, and the
 * record of a copied or interrupted installation can name packages that are not there.
 */
function isInstalled() {
  const installed = packagesIn(join(root, 'node_modules', '.package-lock.json'))
  const locked = packagesIn(join(root, 'package-lock.json'))
  const forPackage = Object.keys(locked['']?.devDependencies ?? {}).map((name) => `node_modules/${name}`)
  return Object.entries(locked).every(([path, wanted]) => {
    const isNeeded = needsTools ? path.startsWith('node_modules/') && !wanted.link : forPackage.includes(path)
    if (!isNeeded || (wanted.optional && installed[path] === undefined)) return true
    return installed[path]?.version === wanted.version && existsSync(join(root, path))
  })
}

/**
 * @param {string} lockfile
 * @returns {Record<string, { version: string, optional?: boolean, link?: boolean, devDependencies?: object }>}
 */
function packagesIn(lockfile) {
  return existsSync(lockfile) ? JSON.parse(readFileSync(lockfile, 'utf8')).packages : {}
}

function install() {
  console.error('Installing dependencies (npm ci) …')
  const tools = needsTools ? ['--workspaces', '--include-workspace-root'] : []
  const command = [
    'ci',
    ...tools,
    '--include=dev',
    '--ignore-scripts',
    '--prefer-offline',
    '--no-audit',
    '--no-fund',
    '--loglevel=error',
  ]
  const npm = process.env.npm_execpath
  // On Windows, npm is a shell script. If npm started this process, `npm_execpath` names its JavaScript file.
  if (npm?.endsWith('.js')) run(process.execPath, [npm, ...command])
  else run('npm', command, process.platform === 'win32')
}

function isCompiled() {
  const sources = filesIn(source).filter((path) => path.endsWith('.ts'))
  const outputs = new Set(outputsOfSource().filter((path) => path.endsWith('.js.map')))
  if (sources.length !== outputs.size) return false
  return sources.every((path) => {
    const compiled = path.replace(/\.ts$/, '.js')
    return outputs.has(`${compiled}.map`) && isNewer(join(output, compiled), [join(source, path)])
  })
}

function compile() {
  console.error('Compiling (tsc) …')
  const sources = new Set(filesIn(source).map((path) => path.replace(/\.ts$/, '')))
  for (const path of outputsOfSource()) {
    if (!sources.has(path.replace(/(\.d\.ts|\.js(\.map)?)$/, ''))) rmSync(join(output, path))
  }
  run(process.execPath, [join(root, 'node_modules/@typescript/native/bin/tsc'), '-p', join(root, 'tsconfig.json')])
}

function areWorkloadsCompiled() {
  return isNewer(workloadOutput, [join(root, 'scripts/workloads.mjs'), ...treeOf(join(root, 'test/workload'))])
}

function compileWorkloads() {
  run(process.execPath, [join(root, 'scripts/workloads.mjs')])
}

/** The bundler writes its files in `dist` last, over those of the compiler. */
function isBundled() {
  const last = join(output, 'cli/main.js')
  const inputs = [
    ...BUNDLE_SETTINGS.map((path) => join(root, path)),
    ...filesIn(source).map((path) => join(source, path)),
  ]
  return existsSync(join(root, 'bundle')) && isNewer(last, inputs) && readFileSync(last, 'utf8').includes('/bundle/')
}

function bundle() {
  console.error('Bundling (rolldown) …')
  run(process.execPath, [join(root, 'scripts/bundle.mjs')])
}

/** All files in `dist` except those of the console and the workloads. */
function outputsOfSource() {
  const others = [consoleOutput, workloadOutput].map((folder) => join(folder, '/'))
  return filesIn(output).filter((path) => !others.some((folder) => join(output, path).startsWith(folder)))
}

function isConsoleBuilt() {
  if (!existsSync(consoleSource)) return true
  return isNewer(join(consoleOutput, 'index.html'), [join(root, 'package-lock.json'), ...treeOf(consoleSource)])
}

function buildConsole() {
  console.error('Building the console (vite) …')
  run(process.execPath, [join(root, 'node_modules/vite/bin/vite.js'), 'build', consoleSource, '--logLevel', 'warn'])
}

/**
 * @param {string} built
 * @param {readonly string[]} inputs
 */
function isNewer(built, inputs) {
  const builtAt = statSync(built, { throwIfNoEntry: false })?.mtimeMs ?? 0
  return inputs.every((path) => statSync(path).mtimeMs <= builtAt)
}

/**
 * Lists a folder with all that it contains. The time of a folder changes when a file in it is created or removed.
 * @param {string} folder
 */
function treeOf(folder) {
  return [folder, ...readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((path) => join(folder, path))]
}

/** @param {string} folder */
function filesIn(folder) {
  if (!existsSync(folder)) return []
  const entries = readdirSync(folder, { recursive: true, withFileTypes: true })
  return entries.filter((entry) => entry.isFile()).map((entry) => relative(folder, join(entry.parentPath, entry.name)))
}

/**
 * @param {string} command
 * @param {string[]} args
 */
function run(command, args, shell = false) {
  // Print to stderr: another program may read the stdout of the command that runs next.
  const { status, error } = spawnSync(command, args, { cwd: root, shell, stdio: ['ignore', 2, 2] })
  if (error) console.error(error.message)
  if (status !== 0) process.exit(status ?? 1)
}
