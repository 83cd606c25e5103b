/** Makes a CommonJS chunk load another chunk, or a module of Node, when it first uses one of its exports. */

import { readFileSync } from 'node:fs'
import { posix } from 'node:path'

const LOADED = 'platform/shared/loaded.cjs'
const IMPORT = /^(?:const|let) ([\w$]+) = require\("((?:\.|node:)[^"]+)"\);\n/gm
/** The line that gives a module of Node a default export. */
const DEFAULT_EXPORT = /^(node_[\w$]+) = [\w$.]+\(\1(?:, 1)?\);\n/gm
/** An import that only fixes the order of evaluation. */
const BARE_IMPORT = /^require\("(?:\.|node:)[^"]+"\);\n/gm
/** An export with a getter. */
const GETTER = /^Object\.defineProperty\(exports, ['"]([\w$]+)['"], \{[^}]*return ([\w$]+);\s+\}\s+\}\);$/gm
/** A function of `troupe` that is not in the first chunk. Only its call may load its chunk. */
const LATER_FUNCTION = /^exports\.([a-z]\w*) = (require_(?!client\.)[\w$]+\.[\w$]+);$/gm
const FORWARDED = 'exports.$1 = function $1(...given) { return (0, $2)(...given) };'

/** @type {import('rolldown').Plugin} */
export const onDemand = {
  name: 'on-demand',
  load: {
    filter: { id: /otel[\\/]require-api\.ts$/ },
    // Bundlers accept a missing package only within `try`.
    handler: () => "export function requireApi() { try { return require('@opentelemetry/api') } catch {} }",
  },
  renderStart() {
    this.emitFile({ type: 'asset', fileName: LOADED, source: readFileSync(new URL('loaded.cjs', import.meta.url)) })
  },
  renderChunk(code, { fileName, isEntry }) {
    const head = ['"use strict";', `const $loaded = require("./${posix.relative(posix.dirname(fileName), LOADED)}");`]
    let body = code.replace(IMPORT, '').replace(DEFAULT_EXPORT, '').replace(BARE_IMPORT, '')
    if (!isEntry) body = withPlainExports(body)
    if (fileName === 'index.cjs')
      body = `${body.replace(LATER_FUNCTION, FORWARDED)}\n$loaded.classes.TroupeError = exports.TroupeError;`
    for (const [, name = '', path = ''] of code.matchAll(IMPORT)) {
      const isNode = path.startsWith('node:')
      const variables = new Set()
      const uses = new RegExp(`(?<![\\w$])${RegExp.escape(name)}(?![\\w$])(?:\\.([\\w$]+))?`, 'g')
      body = body.replace(uses, (_, member = 'default') => {
        if (isNode && member !== 'default') {
          // A variable for the export would keep a test's mock for good.
          variables.add(`${name}$$`)
          return `(${name}$$ ??= ${name}()).${member}`
        }
        const value = isNode ? `require("${path}")` : `${name}().${member}`
        // A variable for each export keeps a call as fast as one within the chunk.
        variables.add(`${name}$$${member}`)
        return `(${name}$$${member} ??= ${value})`
      })
      const loader = `$loaded.loader("${isNode ? path : posix.basename(path)}", () => require("${path}"))`
      if (variables.size > 0) head.push(`var ${[...variables]}, ${name} = ${loader};`)
    }
    return [...head, body, isEntry ? '$loaded.loadAllInJest();' : ''].join('\n')
  },
}

/**
 * Replaces the getters of a chunk, whose exports never change, by one table. V8 fills an object without a prototype
 * several times faster.
 * @param {string} code
 */
function withPlainExports(code) {
  const pairs = Array.from(code.matchAll(GETTER), ([, name, value]) => `${name}: ${value}`)
  return `exports = module.exports = { __proto__: null };
    ${code.replace(GETTER, '')}
    Object.assign(exports, { __proto__: null, ${pairs} });`
}
