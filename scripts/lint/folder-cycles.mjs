/**
 * Fails if folders of `src/` import each other. The loose files of a folder count as one more of its subfolders, so a
 * folder that imports its own subfolder and back is a cycle too. dependency-cruiser does not see that.
 */

import { readdirSync, readFileSync } from 'node:fs'
import { posix, sep } from 'node:path'

const IMPORT = /\b(?:from |import ?\(?)'(\.[^']+\.ts)'/g

/** For each folder, one import of each sibling that it uses. @type {Map<string, Map<string, string>>} */
const uses = new Map()
for (const path of readdirSync('src', { recursive: true, encoding: 'utf8' })) {
  const file = posix.join('src', path.replaceAll(sep, '/'))
  if (!file.endsWith('.ts')) continue
  for (const [, relative = ''] of readFileSync(file, 'utf8').matchAll(IMPORT))
    note(file, posix.join(posix.dirname(file), relative))
}

for (const [folder, others] of uses) {
  for (const [other, example] of others) {
    if (!reaches(other, folder)) continue
    console.error(`${folder} is in a cycle of folders: ${example}. Move the file that both need to the lower folder.`)
    process.exitCode = 1
  }
}

/**
 * @param {string} file
 * @param {string} imported
 */
function note(file, imported) {
  const [from = [], to = []] = [file, imported].map((path) => posix.dirname(path).split('/'))
  const depth = [...from, ''].findIndex((name, at) => name !== to[at])
  const [folder = '', other = ''] = [from, to].map((names) => names.slice(0, depth + 1).join('/'))
  if (folder !== other) uses.set(folder, (uses.get(folder) ?? new Map()).set(other, `${file} imports ${imported}`))
}

/**
 * @param {string} start
 * @param {string} goal
 */
function reaches(start, goal) {
  const reached = new Set([start])
  for (const folder of reached) for (const next of uses.get(folder)?.keys() ?? []) reached.add(next)
  return reached.has(goal)
}
