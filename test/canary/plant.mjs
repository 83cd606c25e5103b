/**
 * Plants a bug in compiled modules. A bug quotes the code that it replaces. The quote still fits after the code has
 * moved to another file, was formatted anew, or has other names for at most half of its things.
 */

import ts from 'typescript'

/**
 * @typedef {{ name: string, file: string, find: string, replace: string }} Bug
 * @typedef {{ text: string, at: number }} Token
 * @typedef {{ file: string, from: number, until: number, renamed: Map<string, string> }} Place
 */

const COMMENT_OR_TOKEN = /(\/\*\*[\s\S]*?\*\/|^\s*\/\/.*|,(?=\s*[)\]}]))|#?[\w$]+|\S/gm
const NAME = /#?\b[A-Za-z_$][\w$]*/g
const KEYWORDS = `async await break case catch const continue else false finally for function if let new null of return
  this throw true try typeof undefined void while yield`.split(/\s+/)
/** The codes of TypeScript's errors about a name that is not declared, or not yet. */
const UNDECLARED = new Set([2304, 2448, 2552, 2662, 2663, 18004])
/** The codes of its errors about a missing property. They are certain only for private names. */
const MISSING = new Set([2339, 2551])

export class Modules {
  #texts
  #tokens

  /** @param {ReadonlyMap<string, string>} texts the JavaScript of each module, by its path */
  constructor(texts) {
    this.#texts = texts
    this.#tokens = new Map([...texts].map(([file, text]) => [file, tokensOf(text)]))
  }

  /**
   * Returns the module that has the bug's code, with the bug in it. Throws if no single place fits best.
   * @param {Bug} bug
   */
  plant(bug) {
    const { file, from, until, renamed } = this.#placeOf(bug)
    const before = this.#texts.get(file) ?? ''
    const replacement = bug.replace.replace(NAME, (name) => renamed.get(name) ?? name)
    const text = before.slice(0, from) + replacement + before.slice(until)
    // A bug that uses an unknown name only throws. Any test finds that, so it says nothing about the simulation.
    const undeclared = undeclaredNames(text)
    if (undeclared === undefined) throw outdated(bug, `its replacement is a syntax error in ${file}`)
    const unknown = new Set([...undeclared, ...this.#absentNames(replacement)])
    if (unknown.size > 0) throw outdated(bug, `its replacement uses ${[...unknown].join(', ')}, which ${file} lacks`)
    return { file, text, renamed }
  }

  /** @param {Bug} bug */
  #placeOf(bug) {
    const quote = tokensOf(bug.find).map(({ text }) => text)
    const placesIn = (/** @type {string} */ file) => placesOf(quote, file, this.#tokens.get(file) ?? [])
    const own = placesIn(bug.file)
    const places = own.some(({ renamed }) => renamed.size === 0) ? own : [...this.#tokens.keys()].flatMap(placesIn)
    const distance = (/** @type {Place} */ { file, renamed }) => renamed.size + (file === bug.file ? 0 : 0.5)
    const least = Math.min(...places.map(distance))
    const [best, ...others] = places.filter((place) => distance(place) === least)
    if (best === undefined) throw outdated(bug, `no module has the code \`${bug.find}\``)
    if (others.length > 0) throw outdated(bug, `${others.length + 1} places fit the code \`${bug.find}\``)
    return best
  }

  /**
   * The properties that `code` reads, and that no module names.
   * @param {string} code
   */
  #absentNames(code) {
    const texts = [...this.#texts.values()]
    return (code.match(/(?<=\.)[A-Za-z]\w*/g) ?? []).filter((name) => !texts.some((text) => text.includes(name)))
  }
}

/**
 * Divides code into words and single signs. It skips comments, and the commas that a formatter adds before a bracket.
 * @param {string} code
 * @returns {Token[]}
 */
function tokensOf(code) {
  const matches = [...code.matchAll(COMMENT_OR_TOKEN)].filter(([, skipped]) => skipped === undefined)
  return matches.map((match) => ({ text: match[0], at: match.index }))
}

/**
 * @param {readonly string[]} quote
 * @param {string} file
 * @param {readonly Token[]} tokens
 * @returns {Place[]}
 */
function placesOf(quote, file, tokens) {
  const names = new Set(quote.filter(isName))
  const signs = [...quote.entries()].filter(([, text]) => !names.has(text))
  return tokens.flatMap((first, start) => {
    if (signs.some(([offset, text]) => tokens[start + offset]?.text !== text)) return []
    const found = tokens.slice(start, start + quote.length)
    const renamed = renamings(quote, found)
    const last = found.at(-1) ?? first
    if (renamed === undefined || renamed.size > names.size / 2) return []
    return [{ file, from: first.at, until: last.at + last.text.length, renamed }]
  })
}

/**
 * The names that differ between a quote and code, or undefined if a renaming does not explain the difference.
 * @param {readonly string[]} quote
 * @param {readonly Token[]} code
 */
function renamings(quote, code) {
  const names = new Map(quote.map((text, at) => [text, code[at]?.text ?? '']))
  const renamed = new Map([...names].filter(([old, now]) => old !== now))
  const isConsistent = quote.every((text, at) => names.get(text) === code[at]?.text)
  const isNew = (/** @type {string} */ name) => isName(name) && !names.has(name)
  return isConsistent && [...renamed.values()].every(isNew) ? renamed : undefined
}

/** @param {string} token */
function isName(token) {
  return /^#?[A-Za-z_$]/.test(token) && !KEYWORDS.includes(token)
}

/**
 * The names that a module uses without declaring them, apart from globals. Undefined if it has a syntax error.
 * @param {string} text
 */
function undeclaredNames(text) {
  const options = { allowJs: true, checkJs: true, noLib: true, noResolve: true, types: [] }
  const file = ts.createSourceFile('module.js', text, ts.ScriptTarget.ESNext)
  const host = { ...ts.createCompilerHost(options), getSourceFile: () => file }
  const program = ts.createProgram([file.fileName], options, host)
  if (program.getSyntacticDiagnostics(file).length > 0) return undefined
  return program.getSemanticDiagnostics(file).flatMap(({ code, start = 0, length = 0 }) => {
    const name = text.slice(start, start + length)
    const isUnknown = name.startsWith('#') ? MISSING.has(code) : UNDECLARED.has(code) && !(name in globalThis)
    return isUnknown ? [name] : []
  })
}

/**
 * @param {Bug} bug
 * @param {string} reason
 */
function outdated({ name }, reason) {
  return new Error(`the bug '${name}' cannot be planted: ${reason}. Correct it in test/canary.`)
}
