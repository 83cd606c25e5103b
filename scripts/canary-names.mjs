/** Recognises a planted bug that only throws. Any test would find it, so it says nothing about the tests. */

import ts from 'typescript'

/** The codes of TypeScript's errors about a name that is not declared, or not yet. */
const UNDECLARED = new Set([2304, 2448, 2552, 2662, 2663, 18004])
/** The codes of its errors about a missing property. They are certain only for private names. */
const MISSING = new Set([2339, 2551])

/**
 * Returns the names that a module uses without declaring them, apart from globals.
 * @param {string} text the JavaScript of the module
 * @returns {string[]}
 */
export function unknownNames(text) {
  const options = { allowJs: true, checkJs: true, noLib: true, noResolve: true, types: [] }
  const file = ts.createSourceFile('module.js', text, ts.ScriptTarget.ESNext)
  const host = { ...ts.createCompilerHost(options), getSourceFile: () => file }
  const errors = ts.createProgram([file.fileName], options, host).getSemanticDiagnostics(file)
  const names = errors.flatMap(({ code, start = 0, length = 0 }) => {
    const name = text.slice(start, start + length)
    const isUnknown = name.startsWith('#') ? MISSING.has(code) : UNDECLARED.has(code) && !(name in globalThis)
    return isUnknown ? [name] : []
  })
  return [...new Set(names)]
}
