/** The released versions, and their files in git. */

import { spawnSync } from 'node:child_process'
import { fileURLToPath } from 'node:url'

/** The commit of each released version, oldest first. */
export const RELEASES = /** @type {const} */ ({
  '0.1.0': '6d8b3b8',
  '0.2.0': '378361d',
  '0.3.0': '1fb6402',
  '0.4.0': 'dd6cb98',
  '0.5.0': 'b8cfff8',
})

/** The release whose programs keep working, and from which a cluster rolls on. */
export const LAST_RELEASE = RELEASES['0.5.0']

const root = fileURLToPath(new URL('../../', import.meta.url))

/**
 * Returns the text of each file of a commit that is at or below one of the paths.
 * @param {string} commit
 * @param {readonly string[]} paths
 * @returns {Map<string, string>}
 */
export function filesOf(commit, paths) {
  const names = git(['ls-tree', '-r', '-z', '--name-only', commit, '--', ...paths])
    .toString()
    .split('\0')
    .slice(0, -1)
  // Each file is a line that ends with its size, then its bytes and a line break.
  const batch = git(['cat-file', '--batch'], names.map((name) => `${commit}:${name}\n`).join(''))
  let at = 0
  return new Map(
    names.map((name) => {
      const start = batch.indexOf('\n', at) + 1
      const end = start + Number(batch.toString('utf8', at, start).split(' ')[2])
      at = end + 1
      return [name, batch.toString('utf8', start, end)]
    }),
  )
}

/**
 * @param {string[]} words
 * @param {string} [input]
 */
function git(words, input = '') {
  const { status, stdout, stderr, error } = spawnSync('git', words, { cwd: root, input, maxBuffer: 2 ** 28 })
  if (status === 0) return stdout
  const reason = error?.message ?? stderr.toString().trim()
  throw new Error(`git cannot read a release (${reason}). A shallow clone needs git fetch --unshallow`)
}
