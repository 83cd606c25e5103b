/**
 * Compiles `test/workload` into `dist/workload`, where its imports of `src` lead to the compiled modules. The search
 * for planted bugs runs the workloads in a copy of `dist`.
 */

import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { transformSync } from 'rolldown/utils'

const source = fileURLToPath(new URL('../test/workload', import.meta.url))
const output = fileURLToPath(new URL('../dist/workload', import.meta.url))

const modules = readdirSync(source, { recursive: true, encoding: 'utf8' })
  .filter((path) => path.endsWith('.ts') && !path.endsWith('.test.ts'))
  .map((path) => ({ file: join(output, path.replace(/ts$/, 'js')), code: compiled(join(source, path)) }))
rmSync(output, { recursive: true, force: true })
for (const { file, code } of modules) {
  mkdirSync(dirname(file), { recursive: true })
  writeFileSync(file, code)
}

/** @param {string} file */
function compiled(file) {
  const { code, errors } = transformSync(file, readFileSync(file, 'utf8'))
  if (errors.length > 0) throw new Error(`${file}: ${errors.map(({ message }) => message).join('\n')}`)
  return code.replace(/(?<=from ")(\.[\w./-]+)\.ts(?=")/g, (_, path) => `${path.replace('../src/', '')}.js`)
}
