/** Builds an earlier version of Troupe from the repository, for campaigns that upgrade nodes. */

import { spawnSync } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, renameSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { isDeepStrictEqual } from 'node:util'

const root = fileURLToPath(new URL('../../', import.meta.url))

/**
 * Returns the directory with the built version of a commit.
 * @param {string} commit
 */
export function built(commit) {
  const found = spawnSync('git', ['rev-parse', '--verify', '--quiet', `${commit}^{commit}`], { cwd: root })
  if (found.status !== 0) {
    console.error(
      `--from must be a commit of this repository, got '${commit}'. A shallow clone needs git fetch --unshallow`,
    )
    process.exit(2)
  }
  const id = found.stdout.toString().trim()
  const versions = join(root, 'node_modules/.cache/versions')
  const directory = join(versions, id)
  if (existsSync(directory)) return directory
  console.error(`Building ${commit} …`)
  const unfinished = `${directory}.unfinished`
  rmSync(unfinished, { recursive: true, force: true })
  mkdirSync(unfinished, { recursive: true })
  const archive = join(unfinished, 'source.tar')
  run('git', ['archive', '--output', archive, id, 'src', 'package.json', 'package-lock.json', 'tsconfig.json'], root)
  run('tar', ['xf', archive], unfinished)
  // The files find the packages of this checkout, in a parent directory.
  if (!isDeepStrictEqual(dependenciesOf(unfinished), dependenciesOf(root)))
    run('npm', ['ci', '--omit=dev', '--ignore-scripts', '--no-audit', '--no-fund', '--loglevel=error'], unfinished)
  // The types of today's packages need not fit an earlier version.
  run(process.execPath, [join(root, 'node_modules/@typescript/native/bin/tsc'), '--noCheck'], unfinished)
  renameSync(unfinished, directory)
  return directory
}

/** @param {string} directory */
function dependenciesOf(directory) {
  return JSON.parse(readFileSync(join(directory, 'package.json'), 'utf8')).dependencies
}

/**
 * @param {string} command
 * @param {string[]} words
 * @param {string} cwd
 */
function run(command, words, cwd) {
  const { status: code, error } = spawnSync(command, words, { cwd, stdio: ['ignore', 2, 2] })
  if (code === 0) return
  console.error(error?.message ?? `${command} ${words[0]} ended with exit code ${code}`)
  process.exit(1)
}
