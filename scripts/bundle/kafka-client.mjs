/**
 * Fits `@platformatic/kafka` into the bundle: only the parts that the driver calls, and none that reads a file, loads
 * an addon or starts WebAssembly at the import.
 */

import { readFileSync } from 'node:fs'

const CLIENT = /@platformatic[\\/]kafka[\\/]dist[\\/]/

/**
 * The pieces of the client's files that the bundle replaces. A piece that a new version lacks fails the build.
 * @type {Record<string, [RegExp, string][]>}
 */
const CHANGES = {
  // The log of requests would print passwords.
  'utils.js': [
    [/^import .* from 'debug';$/m, ''],
    [/\bdebug\('.*'\)/g, '() => {}'],
  ],
  // The driver computes checksums itself.
  'protocol/crc32c.js': [[/^export const crc32c = .*$/m, 'export const crc32c = jsCRC32C']],
}

/** @type {import('rolldown').Plugin} */
export const kafkaClient = {
  name: 'kafka-client',
  load: {
    filter: { id: /@platformatic[\\/]wasm-utils[\\/]dist[\\/]index\.js$/ },
    handler: (id) => ({
      code: onDemand(readFileSync(id.replace(/index\.js$/, 'bundled.js'), 'utf8')),
      moduleSideEffects: false,
    }),
  },
  transform: {
    filter: { id: CLIENT },
    handler(code, id) {
      const changes = CHANGES[id.split(CLIENT).at(-1)?.replaceAll('\\', '/') ?? ''] ?? []
      return { code: changes.reduce((text, change) => replaced(text, ...change), code), moduleSideEffects: false }
    },
  },
}

/**
 * Starts the WebAssembly at its first use, and anew after an error. Each error leaks a part of its stack, so that
 * some thousand damaged batches would make all later ones unreadable. It also starts anew after a result of more than
 * 16 MiB, because its memory never shrinks.
 *
 * @param {string} code the variant of `@platformatic/wasm-utils` that carries its WebAssembly as a string
 */
function onDemand(code) {
  const names = ['crc32c', 'lz4Compress', 'lz4Decompress', 'snappyCompress', 'snappyDecompress']
  const plain = replaced(replaced(code, /^import .*$/m, ''), /^export /gm, '')
  const compiling = /^const wasm = (.*?);?\nconst wasmModule = .*$/m
  const body = replaced(plain, compiling, 'wasmModule ??= new WebAssembly.Module($1);')
  return `import { DynamicBuffer } from '@platformatic/dynamic-buffer'
    function start() {${body}\nreturn { ${names.join(', ')} }}
    let wasmModule, started
    function run(name, data) {
      const functions = started ?? start()
      started = undefined
      const result = functions[name](data)
      if (!(result.length > 2 ** 24)) started = functions
      return result
    }
    ${names.map((name) => `export const ${name} = (data) => run('${name}', data)`).join('\n')}`
}

/**
 * @param {string} code
 * @param {RegExp} piece
 * @param {string} replacement
 */
function replaced(code, piece, replacement) {
  if (code.search(piece) < 0) throw new Error(`@platformatic/kafka has changed: it no longer matches ${piece}`)
  return code.replace(piece, replacement)
}
