/**
 * Builds the code and the types of the package into `bundle`. It needs neither TypeScript nor the clients of other
 * engines. docs/decisions/0048-the-package-is-bundled.md explains each part.
 */

import { chmodSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join, posix } from 'node:path'
import { fileURLToPath } from 'node:url'
import { brotliCompressSync, constants } from 'node:zlib'
import { build } from 'rolldown'
import { parseAst } from 'rolldown/parseAst'
import { chunkNames } from './bundle/chunks.mjs'
import { declarationsOf } from './bundle/declarations.mjs'
import { kafkaClient } from './bundle/kafka-client.mjs'
import { nativeCipher } from './bundle/native-cipher.mjs'
import { onDemand } from './bundle/on-demand.mjs'

const root = dirname(dirname(fileURLToPath(import.meta.url)))
/** @type {{ exports: Record<string, string | { default: string }>, peerDependenciesMeta: object }} */
const { exports, peerDependenciesMeta } = JSON.parse(read('package.json'))
const libraries = Object.values(exports).flatMap((entry) =>
  typeof entry === 'string' ? [] : [posix.basename(entry.default, '.js')],
)
/** The source of each file that a thread or process starts. Deployments name these files, so they never move. */
const PROGRAMS = {
  'platform/engine-thread': 'platform/engine-thread',
  'platform/actor-thread': 'platform/actor-thread',
  'platform/backup-thread': 'platform/backup-thread',
  'platform/handler-thread': 'platform/handler-thread',
  'platform/watchdog-thread': 'platform/watchdog-thread',
  'platform/telemetry-thread': 'tool/telemetry-thread',
  'platform/postgres-thread': 'adapter/postgres/renewer-thread',
  'cli/main': 'tool/cli/main',
}
/** The code of an actor's thread. It must have the same format as the `troupe` that the actor's module imports. */
const ISOLATED = 'platform/actor/isolated'
const LIBRARIES = { ...Object.fromEntries(libraries.map((name) => [name, `entry/${name}`])), [ISOLATED]: ISOLATED }
/**
 * As deep as the sources that find files of the package by their own place. The hash keeps a running program from loading
 * a chunk of another version.
 */
const CHUNK = 'platform/shared/[name]-[hash]'
/** All commands but `troupe start`. They are CommonJS, so that each loads only the parts that it uses. */
const ANY_COMMAND = 'cli/any-command'
const ENGINE_SOURCE = 'platform/thread/engine-source'
/**
 * The licence of each package that the bundle includes. Its dependencies follow a package. One without a file for its
 * licence has it in the first comments of its sources.
 */
const INCLUDED = {
  '@bufbuild/protobuf': ['dist/esm/wire/binary-encoding.js', 'dist/esm/wire/varint.js'],
  '@platformatic/kafka': 'LICENSE',
  '@platformatic/dynamic-buffer': 'LICENSE',
  '@platformatic/wasm-utils': 'LICENSE',
  fastq: 'LICENSE',
  reusify: 'LICENSE',
  'age-encryption': 'LICENSE',
  '@noble/ciphers': 'LICENSE',
  '@noble/curves': 'LICENSE',
  '@noble/hashes': 'LICENSE',
  '@noble/post-quantum': 'LICENSE',
  '@scure/base': 'LICENSE',
  croner: 'LICENSE',
  'csv-parse': 'LICENSE',
  msgpackr: 'LICENSE',
  'string-width': 'license',
  'get-east-asian-width': 'license',
  'string-width/node_modules/strip-ansi': 'license',
  'string-width/node_modules/ansi-regex': 'license',
}

/**
 * Takes msgpackr without its native addon, whose install script package managers refuse or warn of.
 * @type {import('rolldown').Plugin}
 */
const plainMsgpackr = {
  name: 'plain-msgpackr',
  resolveId: { filter: { id: /^msgpackr$/ }, handler: () => join(root, 'node_modules/msgpackr/index.js') },
  transform: {
    filter: { id: /msgpackr[\\/]unpack\.js$/ },
    // Without this option, a long string loses a U+FEFF at its start.
    handler: (code) => code.replace('new TextDecoder()', "new TextDecoder('utf-8', { ignoreBOM: true })"),
  },
}

/**
 * Lets `package.json` choose the format for an actor's thread, lets both formats share one file with the engine's source,
 * and keeps webpack from splitting an application at the parts that Troupe loads lazily.
 * @type {import('rolldown').Plugin}
 */
const forBundlers = {
  name: 'for-bundlers',
  resolveId: { filter: { id: /^\.\/actor\/isolated\.ts$/ }, handler: () => ({ id: '#isolated', external: true }) },
  resolveDynamicImport(id) {
    if (id === './any-command.ts') return { id: './any-command.cjs', external: true }
    return id.endsWith('/engine-source.ts')
      ? { id: join(root, `src/${ENGINE_SOURCE}.cjs`), external: 'relative' }
      : null
  },
  generateBundle(_, files) {
    for (const file of Object.values(files))
      if (file.type === 'chunk') file.code = file.code.replaceAll(/import\((?=["`]\.)/g, '$&/* webpackMode: "eager" */')
  },
}

/**
 * Ends a line after each top-level statement and each member of a top-level class, because Node prints the whole line of
 * an uncaught error.
 * @type {import('rolldown').Plugin}
 */
const shortLines = {
  name: 'short-lines',
  generateBundle(_, files) {
    for (const file of Object.values(files)) {
      if (file.type !== 'chunk') continue
      const { code } = file
      const ends = parseAst(code).body.flatMap((node) => [...membersOf(node), node].map(({ end }) => end))
      file.code = [...ends, code.length].map((end, at) => code.slice(ends[at - 1], end)).join('\n')
    }
  },
}

/**
 * Escapes all characters beyond ASCII, because one of them makes V8 keep the whole file with two bytes a character.
 * @type {import('rolldown').Plugin}
 */
const asciiOnly = {
  name: 'ascii-only',
  generateBundle(_, files) {
    const escaped = (/** @type {string} */ unit) => `\\u${unit.charCodeAt(0).toString(16).padStart(4, '0')}`
    for (const file of Object.values(files))
      if (file.type === 'chunk') file.code = file.code.replace(/[\u0080-\uffff]/g, escaped)
  },
}

const INPUT = /** @type {const} */ ({ cwd: root, platform: 'node', tsconfig: 'tsconfig.json' })

rmSync(join(root, 'bundle'), { recursive: true, force: true })
const [{ output: commonJs }] = await Promise.all([
  writeModules({ ...LIBRARIES, [ANY_COMMAND]: `tool/${ANY_COMMAND}` }, [onDemand], {
    format: 'cjs',
    // Jest refuses `import()` in its default settings.
    dynamicImportInCjs: false,
    codeSplitting: {
      includeDependenciesRecursively: false,
      groups: [{ debugName: 'parts', name: chunkNames(join(root, 'src')) }],
    },
    entryFileNames: '[name].cjs',
    chunkFileNames: `${CHUNK}.cjs`,
  }),
  writeModules({ ...LIBRARIES, ...PROGRAMS }, [], {
    format: 'esm',
    // Tools that collect the files of a server may follow the condition `module`. This path adds Node's files.
    postFooter: ({ name, isEntry }) =>
      isEntry && name in LIBRARIES ? `function $file() { return __dirname + '/${posix.basename(name)}.js' }` : '',
    entryFileNames: ({ name }) => (name in LIBRARIES ? '[name].mjs' : '[name].js'),
    chunkFileNames: `${CHUNK}.js`,
  }),
  writeEngineSource(),
])
for (const file of commonJs) if (file.type === 'chunk' && file.isEntry && file.name in LIBRARIES) writeWrapper(file)
writeTypes()
const licences = Object.entries(INCLUDED).map(
  ([name, file]) => `# ${name.replace(/.*node_modules\//, '')}\n\n${licenceOf(name, file)}`,
)
write('bundle/licenses.md', licences.join('\n'))
// npx makes this file executable only once. A build after that creates it anew, without the permission.
chmodSync(join(root, 'bundle/cli/main.js'), 0o755)
// Deployments and bundler settings also name them in `dist`.
for (const name of Object.keys(PROGRAMS)) write(`dist/${name}.js`, `import '../../bundle/${name}.js'\n`)

/**
 * @param {Record<string, string>} entries the source of each output
 * @param {import('rolldown').Plugin[]} plugins
 * @param {import('rolldown').OutputOptions} output
 */
function writeModules(entries, plugins, output) {
  return build({
    ...INPUT,
    input: Object.fromEntries(Object.entries(entries).map(([name, source]) => [name, `src/${source}.ts`])),
    external: Object.keys(peerDependenciesMeta),
    plugins: [plainMsgpackr, kafkaClient, nativeCipher, forBundlers, ...plugins],
    preserveEntrySignatures: 'allow-extension',
    output: {
      ...output,
      dir: 'bundle',
      comments: false,
      // Functions and classes keep their names, so that stack traces stay readable.
      minify: { mangle: { toplevel: true, keepNames: true }, compress: { keepNames: { function: true, class: true } } },
      plugins: [shortLines, asciiOnly],
    },
  })
}

/**
 * Writes the ES module that passes on the exports of a CommonJS entry. It imports the entry's packages first, because
 * `require` fails on an ES module that the application is importing at the same time.
 * @param {import('rolldown').OutputChunk} entry
 */
function writeWrapper({ name, imports, exports: names }) {
  const reached = new Set(imports)
  for (const id of reached)
    for (const file of commonJs)
      if (file.type === 'chunk' && file.fileName === id) for (const next of file.imports) reached.add(next)
  // Only a program that has registered a provider loads this one.
  reached.delete('@opentelemetry/api')
  const packages = [...reached].filter((id) => id in peerDependenciesMeta).map((id) => `import '${id}'\n`)
  const code = `import entry from './${posix.basename(name)}.cjs'\nexport const { ${names.join(', ')} } = entry\n`
  write(`bundle/${name}.js`, packages.join('') + code)
}

/** @param {ReturnType<typeof parseAst>['body'][number]} node */
function membersOf(node) {
  const values = node.type === 'VariableDeclaration' ? node.declarations.map(({ init }) => init) : [node]
  return values.flatMap((value) =>
    value?.type === 'ClassExpression' || value?.type === 'ClassDeclaration' ? value.body.body : [],
  )
}

/** Writes the engine's thread as one compressed string, which a bundler carries into an application unchanged. */
async function writeEngineSource() {
  const { output } = await build({
    ...INPUT,
    input: 'src/platform/engine-thread.ts',
    external: Object.keys(peerDependenciesMeta),
    plugins: [plainMsgpackr],
    write: false,
    output: { format: 'cjs', comments: false, minify: true, codeSplitting: false },
  })
  // The highest quality would take twice as long, and save 2 %.
  const packed = brotliCompressSync(output[0].code, { params: { [constants.BROTLI_PARAM_QUALITY]: 10 } })
  const comment = '// The code of platform/engine-thread.js with its imports, compressed with Brotli, in Base64.'
  write(`bundle/${ENGINE_SOURCE}.cjs`, `${comment}\nexports.ENGINE_SOURCE = '${packed.toString('base64')}'\n`)
}

/**
 * Writes the declarations that the entries reach. They share one folder, because each folder takes 4 kB. They are
 * CommonJS, which both formats can import. Entries and integrations are ES modules as well, because a framework may have
 * other types for `import`, or none for `require`.
 */
function writeTypes() {
  const flat = (/** @type {string} */ path) => path.replace(/^entry\/|\.ts$/g, '').replaceAll('/', '_')
  const isDual = (/** @type {string} */ path) => /^(entry|integration)\//.test(path)
  const entries = libraries.map((name) => `entry/${name}.ts`)
  for (const [path, code] of declarationsOf(join(root, 'src'), entries)) {
    const linked = (/** @type {'js' | 'cjs'} */ extension) =>
      code.replace(/(?<=["'])\.\.?\/[\w./-]+\.ts(?=["'])/g, (relative) => {
        const imported = posix.join(posix.dirname(path), relative)
        return `./${flat(imported)}.${isDual(imported) ? extension : 'cjs'}`
      })
    write(`bundle/types/${flat(path)}.d.cts`, linked('cjs'))
    if (isDual(path)) write(`bundle/types/${flat(path)}.d.ts`, linked('js'))
  }
}

/**
 * @param {string} name
 * @param {string | string[]} files
 */
function licenceOf(name, files) {
  const textOf = (/** @type {string} */ file) => read(`node_modules/${name}/${file}`)
  if (typeof files === 'string') return textOf(files)
  return files
    .map((file) =>
      textOf(file)
        .replace(/^(?!\/\/).*/ms, '')
        .replaceAll(/^\/\/ ?/gm, ''),
    )
    .join('\n')
}

/** @param {string} path */
function read(path) {
  return readFileSync(join(root, path), 'utf8')
}

/**
 * @param {string} path
 * @param {string} text
 */
function write(path, text) {
  mkdirSync(dirname(join(root, path)), { recursive: true })
  writeFileSync(join(root, path), text)
}
