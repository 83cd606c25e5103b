import { spawnSync } from 'node:child_process'
import { cpSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterAll, beforeAll, expect, test } from 'vitest'

const root = fileURLToPath(new URL('../..', import.meta.url))
const project = join(root, 'temp', 'consumer')
const PROGRAM = `
import { defineMap, open, type Troupe } from 'troupe'
export type { FacetDriver } from 'troupe/driver'
export async function main(): Promise<number | undefined> {
  const troupe: Troupe = await open()
  const entry = await troupe.map(defineMap<number>('visits')).get('all')
  return entry?.value
}
`
/** Exports values without naming their types. So its declarations need the name of each type that these values have. */
const LIBRARY = `
import { crdt, defineMap, defineQueue, open } from 'troupe'
export const troupe = await open()
export const likes = defineMap('likes', { consistency: 'eventual', merge: crdt.counter })
export const deleted = await troupe.map(likes).delete('ann')
export const stats = await troupe.queue(defineQueue<string>('mails')).stats()
export const limiter = troupe.rateLimit('logins', { limit: 1, per: '1s' })
export const [map] = await troupe.cluster.maps()
export const [schedule] = await troupe.schedules.list()
export const rule = schedule?.rule
export const [event] = (await troupe.cluster.events()).events
export const plan = await troupe.cluster.moves()
export const moves = [...plan.moves]
`
const OLD = '--moduleResolution node10'
/** TypeScript 7 is ten times as fast, but does not know the resolution that ignores `exports`. */
const COMPILERS = { new: '@typescript/native/bin/tsc', old: 'typescript/lib/tsc.js' }
const FLAGS =
  '--noEmit --strict --exactOptionalPropertyTypes --target es2022 --lib es2022 --types node --ignoreConfig'.split(' ')

beforeAll(() => {
  // Through a link, TypeScript could name any type of the package by a relative path.
  for (const path of ['package.json', 'bundle/types'])
    cpSync(join(root, path), join(project, 'node_modules', 'troupe', path), { recursive: true })
  for (const name of ['main.mts', 'main.cts']) writeFileSync(join(project, name), PROGRAM)
  writeFileSync(join(project, 'package.json'), '{}')
  writeFileSync(join(project, 'library.mts'), LIBRARY)
})
afterAll(() => rmSync(project, { recursive: true, force: true }))

test.each([
  ['an ES module under node16', 'main.mts', 'node16 --moduleResolution node16'],
  ['an ES module under nodenext', 'main.mts', 'nodenext --moduleResolution nodenext'],
  ['a CommonJS module under node16', 'main.cts', 'node16 --moduleResolution node16'],
  ['a CommonJS module under nodenext', 'main.cts', 'nodenext --moduleResolution nodenext'],
  ['a library that emits declarations', 'library.mts', 'nodenext --declaration'],
  ['what a bundler takes', 'main.mts', 'esnext --moduleResolution bundler'],
  ['a CommonJS module that knows no exports', 'main.cts', `commonjs ${OLD} --ignoreDeprecations 6.0`],
])('TypeScript finds correct types for %s', { tags: 'long' }, (_, name, module) => {
  const compiler = join(root, 'node_modules', module.includes(OLD) ? COMPILERS.old : COMPILERS.new)
  const words = [...FLAGS, '--typeRoots', join(root, 'node_modules', '@types'), '--module', ...module.split(' '), name]
  const { status, stdout } = spawnSync(process.execPath, [compiler, ...words], { cwd: project, encoding: 'utf8' })
  expect({ status, stdout }).toEqual({ status: 0, stdout: '' })
})
