/** Collects the declarations that the exports of the entries name, directly or through others. They are half of their files. */

import { readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { isolatedDeclarationSync } from 'rolldown/experimental'
import { parseAst } from 'rolldown/parseAst'

/**
 * @typedef {ReturnType<typeof parseAst>['body'][number]} Statement
 * @typedef {{ code: string, body: Statement[], needed: Set<string> }} Module
 */

/**
 * @param {string} source the folder of the sources
 * @param {string[]} entries their paths in it, with the extension
 * @returns {Map<string, string>} the code for each path
 */
export function declarationsOf(source, entries) {
  /** @type {Map<string, Module>} */
  const modules = new Map()
  /** Needs a name of a module, or all its names. */
  const need = (/** @type {string} */ path, /** @type {string} */ name) => {
    const { code, body, needed } = modules.getOrInsertComputed(path, () => read(join(source, path)))
    if (needed.has(name)) return
    needed.add(name)
    for (const statement of body) {
      const from = 'source' in statement ? statement.source?.value : undefined
      const origin = from === undefined ? path : from.startsWith('.') && posix.join(posix.dirname(path), from)
      if (statement.type === 'ExportAllDeclaration') {
        if (origin) need(origin, name)
      } else if (isList(statement)) {
        for (const [own, theirs] of statement.specifiers.map(namesOf))
          if (origin && (name === own || name === ALL)) need(origin, theirs)
      } else if (name === ALL || declares(statement, name)) {
        const text = code.slice(statement.start, statement.end).replace(/\/\*\*.*?\*\//gs, '')
        for (const word of text.match(/[\w$]+/g) ?? []) need(path, word)
      }
    }
  }
  for (const entry of entries) need(entry, ALL)
  return new Map(Array.from(modules, ([path, module]) => [path, print(module)]))
}

const ALL = '*'

/**
 * @param {string} file
 * @returns {Module}
 */
function read(file) {
  const { code, errors } = isolatedDeclarationSync(file, readFileSync(file, 'utf8'), { stripInternal: true })
  if (errors.length > 0) throw new Error(`${file}: ${errors.map(({ message }) => message).join('\n')}`)
  return { code, body: parseAst(code, { lang: 'dts' }).body, needed: new Set() }
}

/**
 * Whether a statement imports or exports a list of names.
 * @param {Statement} statement
 * @returns {statement is Extract<Statement, { specifiers: unknown }>}
 */
function isList(statement) {
  return 'specifiers' in statement && statement.specifiers.length > 0
}

/**
 * The name that an import or export gives, and the one that it takes.
 * @param {Extract<Statement, { specifiers: unknown }>['specifiers'][number]} specifier
 * @returns {[string, string]}
 */
function namesOf(specifier) {
  const nameOf = (/** @type {{ name: string } | { value: string }} */ word) => ('name' in word ? word.name : word.value)
  if (specifier.type === 'ExportSpecifier') return [nameOf(specifier.exported), nameOf(specifier.local)]
  return [specifier.local.name, specifier.type === 'ImportSpecifier' ? nameOf(specifier.imported) : ALL]
}

/**
 * A statement without a name, such as `declare module 'fastify'`, belongs to each name.
 * @param {Statement} statement
 * @param {string} name
 */
function declares(statement, name) {
  const declared = ('declaration' in statement && statement.declaration) || statement
  const parts = declared.type === 'VariableDeclaration' ? declared.declarations : [declared]
  return parts.some((part) => !('id' in part && part.id?.type === 'Identifier') || part.id.name === name)
}

/** @param {Module} module */
function print({ code, body, needed }) {
  const kept = body.map((statement, at) => {
    const comment = code.slice(body[at - 1]?.end, statement.start)
    if (needed.has(ALL) || !isList(statement)) {
      const isNeeded = needed.has(ALL) || needed.values().some((name) => declares(statement, name))
      return isNeeded ? comment + code.slice(statement.start, statement.end) : ''
    }
    const all = statement.specifiers
    const names = all.filter((one) => needed.has(namesOf(one)[0])).map(({ start, end }) => code.slice(start, end))
    const [before, after] = [code.slice(statement.start, all[0]?.start), code.slice(all.at(-1)?.end, statement.end)]
    return names.length > 0 ? comment + before + names.join(', ') + after : ''
  })
  return `${kept.join('')}\nexport {};\n`
}
