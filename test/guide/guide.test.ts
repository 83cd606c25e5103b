import { execFile } from 'node:child_process'
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { promisify } from 'node:util'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { parseOptions } from '../../src/api/runtime/options.ts'
import { parseCommandLine } from '../../src/tool/cli/line/command-line.ts'
import { findCommand } from '../../src/tool/cli/line/find-command.ts'
import { COMMANDS } from '../../src/tool/cli/run.ts'
import { ProcessCluster } from '../process/cluster.ts'
import { root } from '../process/os-process.ts'
import { blocks, documents, textOf } from './blocks.ts'
import { type PageServer, SERVERS } from './pages/page.ts'
import { API_READER, PAGES } from './pages.ts'
import { PATTERNS, patternProgram } from './patterns.ts'

const API = 'docs/reference/api'
const compiled = join(root, 'temp', 'guide')
const data = mkdtempSync(join(tmpdir(), 'troupe-guide-'))
afterAll(() => rmSync(data, { recursive: true, force: true }))

/** The code under the headings "Example" of a page of the API reference. Its other blocks are signatures. */
function examplesOf(page: string): readonly string[] {
  const sections = textOf(page).split(/^(?=#+ |\*\*\*$)/m)
  const examples = sections.filter((section) => /^#+ Examples?\n/.test(section)).join('')
  return [...examples.matchAll(/^```ts\n([\s\S]*?)^```$/gm)].map(([, code = '']) => code)
}

function nameOf(document: string): string {
  return document.replaceAll('/', '-').replace('.md', '').toLowerCase()
}

const running = Object.entries(PAGES).filter(
  ([, { needs, isOnlyCompiled = false }]) => !isOnlyCompiled && (needs === undefined || SERVERS[needs].isInstalled),
)

/** All blocks of a page as one program, which uses the servers of this test. */
function programOf(document: string, servers: readonly PageServer[]): string {
  const { reader = '', end = '' } = PAGES[document] ?? {}
  const program = [reader, ...blocks(document, 'ts'), end].join('\n')
  const addresses = servers.flatMap((server) => Object.entries(server.addresses))
  return addresses.reduce((text, [usual, present]) => text.replaceAll(usual, present), program)
}

/** Compiles the programs, and returns the compiler's errors. */
async function compile(servers: readonly PageServer[]): Promise<string> {
  rmSync(compiled, { recursive: true, force: true })
  mkdirSync(compiled, { recursive: true })
  for (const document of Object.keys(PAGES)) {
    writeFileSync(join(compiled, `${nameOf(document)}.mts`), programOf(document, servers))
  }
  writeFileSync(join(compiled, 'patterns.mts'), patternProgram(PATTERNS))
  // The line with another engine needs its server. The page of that engine runs the same line.
  const runnable = PATTERNS.filter(({ code }) => !code.includes('driver:'))
  writeFileSync(join(compiled, 'own-patterns.mts'), patternProgram(runnable))
  const examples = documents.filter((document) => document.startsWith(API)).flatMap(examplesOf)
  expect(examples.length).toBeGreaterThan(100)
  const functions = examples.map((example, at) => `export async function example${at}() {\n${example}}`)
  writeFileSync(join(compiled, 'api.mts'), [API_READER, ...functions].join('\n'))
  const compilerOptions = {
    strict: true,
    skipLibCheck: true,
    target: 'es2022',
    lib: ['es2023', 'esnext.disposable'],
    types: ['node'],
    module: 'nodenext',
    // NestJS needs both.
    experimentalDecorators: true,
    emitDecoratorMetadata: true,
  }
  writeFileSync(join(compiled, 'tsconfig.json'), JSON.stringify({ compilerOptions, include: ['*.mts'] }))
  const compiler = join(root, 'node_modules/@typescript/native/bin/tsc')
  return promisify(execFile)(process.execPath, [compiler, '-p', compiled]).then(
    () => '',
    ({ stdout }) => stdout.replace(/^\S*api\.mts.*(Cannot find name|No value exists in scope) .*\n/gm, ''),
  )
}

/** Run the engines without threads, which halves the processor time of the programs. */
const QUICK = { TROUPE_ENGINE: 'inline' }

/**
 * Runs programs one after the other in one process, each in its own directory, and returns the lines that each prints.
 */
async function run(
  programs: readonly (readonly [name: string, module: string])[],
  environment: Readonly<Record<string, string>> = QUICK,
): Promise<ReadonlyMap<string, readonly string[]>> {
  const steps = programs.map(([name, module], at) => {
    const directory = join(data, name)
    mkdirSync(directory, { recursive: true })
    const [place, address] = [directory, `${join(compiled, module)}?${at}`].map((text) => JSON.stringify(text))
    return `console.log('\\n== ${name}')
      process.chdir(${place})
      await import(${address}).catch((error) => console.log('failed with', error))`
  })
  const main = join(compiled, `main-${nameOf(programs[0]?.[0] ?? '')}.mjs`)
  // Node reports an unhandled rejection at the end of its turn, and the process then fails.
  writeFileSync(main, [...steps, 'setImmediate(() => process.exit())'].join('\n'))
  const env = { ...process.env, TROUPE_LOG_LEVEL: 'info', ...environment }
  const { stdout, stderr } = await promisify(execFile)(process.execPath, [main], { timeout: 240_000, env })
  // A busy machine can stop the event loop of the program, which is no fault of the page.
  const warnings = stderr.split('\n').filter((line) => line !== '' && !/EVENT_LOOP_BLOCKED|--trace-warnings/.test(line))
  expect(warnings).toEqual([])
  const outputs = stdout.split('\n== ').slice(1)
  return new Map(
    outputs.map((output) => {
      const [name = '', ...lines] = output.split('\n')
      return [name, lines.slice(0, -1)]
    }),
  )
}

describe('the code blocks of README and docs', () => {
  let complaints: string
  let printed: ReadonlyMap<string, readonly string[]>
  beforeAll(async () => {
    const installed = Object.values(SERVERS).filter(({ isInstalled }) => isInstalled)
    const servers = await Promise.all(installed.map((engine) => engine.start()))
    complaints = await compile(servers)
    const [first = ''] = blocks('README.md', 'js')
    writeFileSync(join(compiled, 'first.mjs'), first)
    writeFileSync(join(compiled, 'application.mjs'), blocks('docs/guide/start/first-cluster.md', 'js').join('\n'))
    writeFileSync(join(compiled, 'quick.mjs'), blocks('docs/guide/start/quick-start.md', 'js').join('\n'))
    printed = await run([
      ...running.map(([document]) => [document, `${nameOf(document)}.mjs`] as const),
      ['first', 'first.mjs'],
      ['first', 'first.mjs'],
      ['application', 'application.mjs'],
      ['quick', 'quick.mjs'],
      ['patterns', 'own-patterns.mjs'],
    ])
    for (const server of servers) await server.end()
  })

  test('every documentation page with TypeScript is in the list of pages whose programs are run', () => {
    const pages = documents.filter((document) => !document.startsWith(API) && blocks(document, 'ts').length > 0)
    expect(new Set(pages)).toEqual(new Set(Object.keys(PAGES)))
  })

  test('the programs of all pages and the examples of the API reference have no type errors', () => {
    expect(complaints).toBe('')
  })

  test.each(running)('the program of %s prints what the page says', (document, { prints = [] }) => {
    expect(printed.get(document)).toEqual(prints)
  })

  test('the first program of the README keeps its data from one run to the next', () => {
    expect(printed.get('first')).toEqual(['sent to ann', 'visit 2'])
  })

  test('the program of the quick start prints what the page shows', () => {
    expect([`${printed.get('quick')?.join('\n')}\n`]).toEqual(blocks('docs/guide/start/quick-start.md', 'text'))
  })

  test('the lines in the table of patterns in the README run', () => {
    expect(printed.get('patterns')).toEqual(['Ann 1 1 scheduler 1 tea tea-parcel'])
  })

  test('the application of the guide "A first cluster" also runs by itself, without a cluster', () => {
    expect(printed.get('application')).toEqual(['start 1'])
  })

  test('the program of the guide on locks and elections also runs as a client of three nodes', async () => {
    const cluster = await ProcessCluster.start()
    try {
      const file = join(compiled, 'docs-guide-data-locks-and-elections.mjs')
      const program = readFileSync(file, 'utf8').replace(/open\(\{ dataDir: .* \}\)/, 'open()')
      writeFileSync(join(compiled, 'client.mjs'), program)
      const output = await run([['client', 'client.mjs']], { TROUPE_CONNECT: cluster.addresses.join(',') })
      expect(output.get('client')).toEqual(PAGES['docs/guide/data/locks-and-elections.md']?.prints)
    } finally {
      await cluster.close()
    }
  })
})

/** Commands of other programs, which are not checked. */
const FOREIGN = [
  'node',
  'esbuild',
  'bun',
  'deno',
  'pm2',
  'pnpm',
  'yarn',
  'docker',
  'age-keygen',
  'helm',
  'kubectl',
  'etcd',
  'rabbitmq-server',
  'redis-server',
  'kill',
  'export',
  'alias',
  'crash',
  'cat',
  'api()',
]

/** The words of a shell command, up to a comment or a redirection. */
function words(line: string): readonly string[] {
  const [own = ''] = line.split(/ [#|<>] | && |(?:^| )#/)
  return [...own.matchAll(/(\w+=)?(?:'([^']*)'|"([^"]*)"|[^\s'"]+)/g)].map(
    ([word, name = '', single, double]) => `${name}${single ?? double ?? word.slice(name.length)}`,
  )
}

const SCRIPTS = Object.keys(JSON.parse(textOf('package.json')).scripts)

const { paths: ROUTES } = JSON.parse(textOf('docs/reference/openapi.json'))

/** Throws if these arguments of curl name a route or a parameter that does not exist. */
function checkRequest(curl: readonly string[]): void {
  const { pathname, searchParams } = new URL(`http://${curl.find((word) => word.startsWith('localhost'))}`)
  const method = curl.includes('-X') ? curl[curl.indexOf('-X') + 1] : curl.includes('-d') ? 'POST' : 'GET'
  const route = ROUTES[pathname]?.[String(method).toLowerCase()]
  if (route === undefined) throw new Error(`there is no route ${method} ${pathname}`)
  const known = (route.parameters ?? []).map(({ name }: { name: string }) => name)
  expect(known).toEqual(expect.arrayContaining([...searchParams.keys()]))
}

/** Throws if the line has a command, an option or a variable that does not exist. */
function check(line: string): void {
  const all = words(line)
  const start = all.findIndex((word) => !/^[A-Z_]+=/.test(word))
  const variables = all.slice(0, start === -1 ? all.length : start)
  parseOptions({}, Object.fromEntries(variables.map((variable) => variable.split('=', 2))))
  const [command = '', ...rest] = start === -1 ? [] : all.slice(start)
  if (command === 'troupe' || (command === 'npx' && rest[0] === 'troupe')) {
    const found = findCommand(COMMANDS, command === 'npx' ? rest.slice(1) : rest)
    parseCommandLine(found.command, found.rest)
    return
  }
  if (command === 'api') {
    checkRequest(rest)
    return
  }
  const script = rest[0] === 'run' ? rest[1] : rest[0]
  const program = command === 'npx' ? (rest[0] ?? '') : command
  const isKnown = command === 'npm' ? ['install', ...SCRIPTS].includes(script ?? '') : FOREIGN.includes(program)
  if (command !== '' && !isKnown) throw new Error(`there is no command '${command} ${script}'`)
}

const shells = documents.filter((document) => blocks(document, 'sh').length > 0)

test.each(shells)('each command line in %s has commands, options and variables that exist', (document) => {
  const lines = blocks(document, 'sh').flatMap((block) => block.replaceAll('\\\n', ' ').split('\n'))
  for (const line of lines) expect(() => check(line)).not.toThrow()
})

test('each environment variable in the Docker Compose file of the guide exists', () => {
  const [file = ''] = blocks('docs/guide/operate/containers.md', 'yaml')
  const variables = Array.from(file.matchAll(/(TROUPE_\w+): (.+)/g), ([, name = '', value = '']) => [
    name,
    value.replace(/\$\{.*\}/, 'x'.repeat(32)),
  ])
  expect(parseOptions({}, Object.fromEntries(variables))).toMatchObject({ dataDir: '/data' })
})
