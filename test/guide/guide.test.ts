import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { beforeAll, describe, expect, test } from 'vitest'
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
import { apiProgram, canRun, compile, examplesIn, nameOf, patternPrograms, programOf, run } from './programs.ts'

const API = 'docs/reference/api'
const compiled = join(root, 'temp', 'guide')

const running = Object.entries(PAGES).filter(([, page]) => canRun(page))

/** Compiles the programs, and returns the compiler's errors. */
function compileAll(servers: readonly PageServer[]): Promise<string> {
  const examples = documents.filter((document) => document.startsWith(API)).flatMap((page) => examplesIn(textOf(page)))
  expect(examples.length).toBeGreaterThan(100)
  const pages = Object.entries(PAGES).map(([path, page]) => [nameOf(path), programOf(textOf(path), page, servers)])
  return compile(compiled, {
    ...Object.fromEntries(pages),
    ...patternPrograms({ PATTERNS, patternProgram }),
    api: apiProgram(API_READER, examples),
  })
}

describe('the code blocks of README and docs', () => {
  let complaints: string
  let printed: ReadonlyMap<string, readonly string[]>
  beforeAll(async () => {
    const installed = Object.values(SERVERS).filter(({ isInstalled }) => isInstalled)
    const servers = await Promise.all(installed.map((engine) => engine.start()))
    complaints = await compileAll(servers)
    const [first = ''] = blocks('README.md', 'js')
    writeFileSync(join(compiled, 'first.mjs'), first)
    writeFileSync(join(compiled, 'application.mjs'), blocks('docs/guide/start/first-cluster.md', 'js').join('\n'))
    writeFileSync(join(compiled, 'quick.mjs'), blocks('docs/guide/start/quick-start.md', 'js').join('\n'))
    printed = await run(compiled, [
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
      const output = await run(compiled, [['client', 'client.mjs']], { TROUPE_CONNECT: cluster.addresses.join(',') })
      expect(output.get('client')).toEqual(PAGES['docs/guide/data/locks-and-elections.md']?.prints)
    } finally {
      await cluster.close()
    }
  })
})

/** Commands of other programs, which are not checked. */
const FOREIGN = [
  'node',
  'nodemon',
  'tsx',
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
