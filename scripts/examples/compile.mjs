/** Compiles examples, because Node 20 does not run TypeScript. Their import of `troupe` resolves to this package. */

import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import ts from 'typescript'

const root = fileURLToPath(new URL('../../', import.meta.url))
const compiled = join(root, 'temp', 'examples')

/**
 * @param {string} name of a file in `examples/`
 * @param {(source: string) => string} [change] lets a test change the source first
 * @returns {string} the path of the compiled program
 */
export function compileExample(name, change = (source) => source) {
  return compileProgram(name.replace(/\.ts$/, ''), change(readFileSync(join(root, 'examples', name), 'utf8')))
}

/**
 * @param {string} name
 * @param {string} source
 * @returns {string} the path of the compiled program
 */
export function compileProgram(name, source) {
  const { outputText } = ts.transpileModule(source, {
    compilerOptions: { module: ts.ModuleKind.ESNext, target: ts.ScriptTarget.ES2022 },
  })
  const file = join(compiled, `${name}.mjs`)
  mkdirSync(compiled, { recursive: true })
  writeFileSync(file, outputText)
  return file
}
