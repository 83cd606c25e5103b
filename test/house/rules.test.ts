import { spawnSync } from 'node:child_process'
import {
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join, posix, relative, sep } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'

/** A file that breaks a rule, with its content and the rule. */
interface Violation {
  readonly file: string
  readonly content: string
  readonly rule: string
}

const root = fileURLToPath(new URL('../..', import.meta.url))
const project = realpathSync(mkdtempSync(join(tmpdir(), 'troupe-project-')))
const tools = join(root, 'node_modules')

/** Valid files, which the violations can import; no linter may report them. */
const validFiles: readonly (readonly [string, string])[] = [
  ...['base', 'contract', 'testing', 'platform', 'platform/system', 'adapter/shared', 'adapter/redis'].map(lowest),
  ...['api/data', 'api/message', 'native/format', 'native/client', 'native/engine/machine'].map(lowest),
  ['src/entry.ts', "export { low } from './api/message/low.ts'\n"],
  ['src/api/message/map.ts', "export { low } from '../data/low.ts'\n"],
  ['src/api/data/map.ts', "export { low as map } from '../../contract/low.ts'\n"],
  ['src/api/runtime/table.ts', "export const table: ReadonlyMap<string, number> = new Map([['a', 1]])\n"],
  ['src/native/client/frame.ts', "export { low } from '../format/low.ts'\n"],
  ['src/adapter/redis/clock.ts', "export { low } from '../../platform/system/low.ts'\n"],
  ['src/adapter/redis/calls.ts', "export { low } from '../shared/low.ts'\n"],
  [
    'src/platform/clock.ts',
    "import { hrtime } from 'node:process'\n\nlet last = 0n\nexport function now(): bigint {\n  last = hrtime.bigint()\n  return last\n}\n",
  ],
  ['src/tool/server/schema/answer/basic.ts', 'export type Answer = string\n'],
  [
    'console/page.ts',
    "import type { Answer } from '../src/tool/server/schema/answer/basic.ts'\n\nexport type Page = Answer\n",
  ],
  [
    'test/unit/fine.test.ts',
    "import { readFileSync } from 'node:fs'\n\nexport const text: string = readFileSync('a', 'utf8')\n",
  ],
]

function lowest(folder: string): readonly [string, string] {
  return [`src/${folder}/low.ts`, 'export const low = 1\n']
}

/** A file in one folder of `src/` that imports from another. */
function crossing(from: string, to: string, rule: string): Violation {
  const content = `import type { low } from '${posix.relative(from, to)}/low.ts'`
  return { file: `src/${from}/to-${to.replaceAll('/', '-')}.ts`, content, rule }
}

const layers: readonly Violation[] = [
  crossing('base', 'contract', 'layer-of-base'),
  crossing('call', 'contract', 'layer-of-call'),
  crossing('contract', 'native/format', 'layer-of-contract'),
  crossing('api/data', 'native/client', 'layer-of-api'),
  crossing('api/data', 'adapter/redis', 'layer-of-api'),
  crossing('api/data', 'api/message', 'layer-of-data'),
  crossing('native/client', 'api/data', 'layer-of-native'),
  crossing('native/keeper', 'native/engine/machine', 'keeper-is-a-client'),
  crossing('native/client', 'native/engine/machine', 'layer-of-client'),
  crossing('native/engine/host', 'native/client', 'layer-of-engine'),
  crossing('native/format', 'native/engine/machine', 'layer-of-format'),
  crossing('native/engine/protocol', 'native/engine/machine', 'layer-of-protocol'),
  crossing('testing', 'platform', 'layer-of-testing'),
  crossing('platform', 'testing', 'layer-of-platform'),
  crossing('platform', 'adapter/redis', 'layer-of-platform'),
  crossing('adapter/nats', 'native/format', 'adapters-know-the-contract-only'),
  crossing('adapter/nats', 'api/data', 'adapters-know-the-contract-only'),
  crossing('adapter/nats', 'platform', 'adapters-know-the-contract-only'),
  crossing('adapter/nats', 'adapter/redis', 'adapters-are-independent'),
  crossing('garage', 'base', 'every-folder-has-a-layer'),
  crossing('api/garage', 'base', 'every-folder-has-a-layer'),
  { file: 'src/base/entry.ts', content: "import { low } from '../entry.ts'", rule: 'layer-of-base' },
  {
    file: 'src/testing/late.ts',
    content: "export const load = () => import('../platform/low.ts')",
    rule: 'layer-of-testing',
  },
  {
    file: 'console/deep.ts',
    content: "import type { low } from '../src/contract/low.ts'",
    rule: 'console-knows-the-api-only',
  },
  {
    file: 'src/api/runtime/disk.ts',
    content: "import { readFileSync } from 'node:fs'",
    rule: 'node-modules-only-in-platform',
  },
  { file: 'src/base/file.ts', content: "import { readFileSync } from 'node:fs'", rule: 'base-takes-pure-modules-only' },
  { file: 'src/testing/bare.ts', content: "import type { Stats } from 'fs'", rule: 'node-modules-only-in-platform' },
  { file: 'src/base/egg.ts', content: "import type { Hen } from './hen.ts'\nexport type Egg = Hen", rule: 'no-cycles' },
  { file: 'src/base/hen.ts', content: "import type { Egg } from './egg.ts'\nexport type Hen = Egg", rule: 'no-cycles' },
  { file: 'src/base/lost.ts', content: "import { gone } from './gone.ts'", rule: 'no-unresolvable' },
  { file: 'src/tool/cli/stranger.ts', content: "import { test } from 'vitest'", rule: 'only-declared-dependencies' },
  { file: 'src/call/index.ts', content: 'export const index = 1', rule: 'no-index-or-utils' },
  { file: 'src/base/utils.ts', content: 'export const utils = 1', rule: 'no-index-or-utils' },
]

/** Three neighbours that import each other in a ring, and a folder that imports its subfolder and back. */
const folderCycles: readonly Violation[] = [
  crossing('base/north', 'base/east', 'cycle'),
  crossing('base/east', 'base/south', 'cycle'),
  crossing('base/south', 'base/north', 'cycle'),
  crossing('platform/system', 'platform', 'cycle'),
  { file: 'src/platform/down.ts', content: "export { low } from './system/low.ts'", rule: 'cycle' },
]

const secondMechanisms: readonly Violation[] = [
  {
    file: 'src/adapter/nats/again.ts',
    content: 'for (let pause = 10; ; pause = Math.min(pause * 2, 99)) {}',
    rule: 'twice',
  },
  { file: 'src/adapter/nats/later.ts', content: 'export const ms = FIRST_MS * 2 ** this.#failures', rule: 'twice' },
  { file: 'src/api/data/fixed.ts', content: 'try {} catch {}\nawait pause(parts, WAIT_MS)', rule: 'twice' },
  { file: 'src/integration/keyv/fixed.ts', content: 'await sleep(RETRY_MS)', rule: 'twice' },
  { file: 'src/api/data/down.ts', content: "const DOWN = ['NO_QUORUM', 'UNREACHABLE']", rule: 'twice' },
  { file: 'src/api/data/nap.ts', content: 'export function sleep(): void {}', rule: 'twice' },
  { file: 'src/api/data/times.ts', content: 'export class CallDeadlines {}', rule: 'twice' },
]

const many = (count: number, line: string) => Array.from({ length: count }, () => line).join('\n')

const style: readonly Violation[] = [
  {
    file: 'src/api/runtime/date.ts',
    content: 'export const at = (): number => Date.now()',
    rule: 'style/noRestrictedGlobals',
  },
  {
    file: 'src/api/runtime/newdate.ts',
    content: 'export const at = (): unknown => new Date()',
    rule: 'style/noRestrictedGlobals',
  },
  { file: 'src/native/engine/host/timer.ts', content: 'setTimeout(() => {}, 1)', rule: 'style/noRestrictedGlobals' },
  {
    file: 'src/native/engine/host/interval.ts',
    content: 'setInterval(() => {}, 1)',
    rule: 'style/noRestrictedGlobals',
  },
  { file: 'src/native/engine/host/immediate.ts', content: 'setImmediate(() => {})', rule: 'style/noRestrictedGlobals' },
  {
    file: 'src/native/engine/host/stopwatch.ts',
    content: 'export const at = (): number => performance.now()',
    rule: 'style/noRestrictedGlobals',
  },
  { file: 'src/platform/timer.ts', content: 'setTimeout(() => {}, 1)', rule: 'style/noRestrictedGlobals' },
  { file: 'src/api/data/talk.ts', content: "console.log('x')", rule: 'style/noRestrictedGlobals' },
  { file: 'src/api/data/exit.ts', content: 'process.exit()', rule: 'style/noRestrictedGlobals' },
  {
    file: 'src/native/format/wire/buffer.ts',
    content: "export const bytes: Uint8Array = Buffer.from('x')",
    rule: 'style/noRestrictedGlobals',
  },
  {
    file: 'src/native/format/wire/escape.ts',
    content: 'globalThis.setTimeout(() => {}, 1)',
    rule: 'style/noRestrictedGlobals',
  },
  { file: 'src/testing/fetch.ts', content: "fetch('x')", rule: 'style/noRestrictedGlobals' },
  {
    file: 'src/api/data/counter.ts',
    content: 'let counter = 0\nexport const next = (): number => ++counter',
    rule: 'plugin',
  },
  { file: 'src/api/data/cache.ts', content: 'export const cache = new Map<string, number>()', rule: 'plugin' },
  { file: 'src/api/data/static.ts', content: 'export class Counter {\n  static count = 0\n}', rule: 'plugin' },
  {
    file: 'src/platform/open.ts',
    content: 'export const open = (s: { listen(p: number): void }): void => s.listen(80)',
    rule: 'plugin',
  },
  {
    file: 'src/api/data/any.ts',
    content: 'export const any = (x: any): string => x',
    rule: 'suspicious/noExplicitAny',
  },
  {
    file: 'src/api/data/bang.ts',
    content: 'export const bang = (x?: string): string => x!',
    rule: 'style/noNonNullAssertion',
  },
  {
    file: 'src/api/data/type.ts',
    content: "import { Frame } from '../wire/frame.ts'\n\nexport type F = Frame",
    rule: 'style/useImportType',
  },
  { file: 'src/api/data/suffix.ts', content: "export { map } from './map'", rule: 'correctness/useImportExtensions' },
  { file: 'src/api/data/default.ts', content: 'export default 1', rule: 'style/noDefaultExport' },
  { file: 'src/api/data/enum.ts', content: 'export enum Colour {\n  red = 1,\n}', rule: 'style/noEnum' },
  {
    file: 'src/api/data/namespace.ts',
    content: 'export namespace N {\n  export const a = 1\n}',
    rule: 'style/noNamespace',
  },
  {
    file: 'src/api/data/property.ts',
    content: 'export class P {\n  constructor(readonly a: string) {}\n}',
    rule: 'style/noParameterProperties',
  },
  { file: 'src/api/data/CamelCase.ts', content: 'export const name = 1', rule: 'style/useFilenamingConvention' },
  {
    file: 'src/api/data/five.ts',
    content: 'export const five = (a: 1, b: 1, c: 1, d: 1, e: 1): number => a + b + c + d + e',
    rule: 'complexity/useMaxParams',
  },
  {
    file: 'src/api/data/long.ts',
    content: `export function long(): void {\n${many(61, '  long()')}\n}`,
    rule: 'complexity/noExcessiveLinesPerFunction',
  },
  {
    file: 'src/api/data/file.ts',
    content: `${many(800, '// one more')}\nexport const last = 1`,
    rule: 'style/noExcessiveLinesPerFile',
  },
]

const purity: readonly Violation[] = [
  {
    file: 'src/api/runtime/dice.ts',
    content: 'export const dice = (): number => Math.random()',
    rule: 'no-restricted-properties',
  },
  {
    file: 'src/api/runtime/uuid.ts',
    content: 'export const uuid = (): string => crypto.randomUUID()',
    rule: 'no-restricted-properties',
  },
  { file: 'src/base/async.ts', content: 'export async function f(): Promise<void> {}', rule: 'no-async-await' },
  {
    file: 'src/native/engine/protocol/promise.ts',
    content: 'export const p: unknown = new Promise(() => {})',
    rule: 'no-restricted-globals',
  },
  { file: 'src/native/format/sharding/micro.ts', content: 'queueMicrotask(() => {})', rule: 'no-restricted-globals' },
  {
    file: 'src/native/engine/machine/like.ts',
    content: 'export const later = (done: PromiseLike<void>): void => void done',
    rule: 'no-restricted-types',
  },
  {
    file: 'src/native/engine/host/floating.ts',
    content: 'export const f = (g: () => Promise<void>): void => {\n  g()\n}',
    rule: 'no-floating-promises',
  },
  {
    file: 'src/native/engine/host/misused.ts',
    content: 'export const f = (g: Promise<boolean>): number => (g ? 1 : 2)',
    rule: 'no-misused-promises',
  },
  {
    file: 'src/native/engine/host/thenable.ts',
    content: 'export const f = async (): Promise<number> => await 1',
    rule: 'await-thenable',
  },
  { file: 'test/unit/sleep.test.ts', content: 'setTimeout(() => {}, 10)', rule: 'no-restricted-globals' },
  {
    file: 'test/simulation/nap.ts',
    content: "import { setTimeout as nap } from 'node:timers/promises'\n\nawait nap(1)",
    rule: 'no-restricted-imports',
  },
]

beforeAll(() => {
  for (const file of [
    'biome.jsonc',
    '.oxlintrc.json',
    '.dependency-cruiser.mjs',
    'tsconfig.json',
    'tsconfig.check.json',
  ]) {
    cpSync(join(root, file), join(project, file))
  }
  cpSync(join(root, 'package.json'), join(project, 'package.json'))
  cpSync(join(root, '.gitignore'), join(project, '.gitignore'))
  cpSync(join(root, 'scripts', 'lint'), join(project, 'scripts', 'lint'), { recursive: true })
  symlinkSync(tools, join(project, 'node_modules'), 'junction')
})

afterAll(() => rmSync(project, { recursive: true, force: true }))

describe.each([
  { name: 'dependency-cruiser', violations: layers, find: cruise },
  { name: 'folder-cycles', violations: folderCycles, find: findFolderCycles },
  { name: 'second-mechanisms', violations: secondMechanisms, find: findSecondMechanisms },
  { name: 'biome', violations: style, find: lintStyle },
  { name: 'oxlint', violations: purity, find: lintPromises },
])('$name', { tags: 'long' }, ({ violations, find }) => {
  let found: readonly string[] = []
  let foundInValidFiles: readonly string[] = []

  beforeAll(() => {
    for (const folder of ['src', 'test', 'console']) rmSync(join(project, folder), { recursive: true, force: true })
    for (const [file, content] of validFiles) write(file, content)
    foundInValidFiles = find()
    for (const { file, content } of violations) write(file, `${content}\n`)
    found = find()
  })

  test('the linter reports nothing in valid files', () => {
    expect(foundInValidFiles).toEqual([])
  })

  test.each(violations)('the linter reports that $file breaks the rule $rule', ({ file, rule }) => {
    expect(found).toContain(`${file} ${rule}`)
  })
})

test('no file silences a linter', { tags: 'long' }, () => {
  const silencers = /(?:\/[/*]|#)\s*(?:(?:biome|oxlint|eslint)-(?:ignore|disable)|@ts-(?:ignore|nocheck))/
  const files = ['src', 'console', 'test', 'bench', 'examples', 'scripts'].flatMap((folder) =>
    filesIn(join(root, folder)),
  )
  expect(files).toContain(fileURLToPath(import.meta.url))
  expect('// biome-ignore lint: no').toMatch(silencers)
  const silent = files.filter((file) => silencers.test(readFileSync(file, 'utf8')))
  // Expect this file, which contains the words to show that the pattern finds them.
  expect(silent).toEqual([fileURLToPath(import.meta.url)])
})

function filesIn(folder: string): readonly string[] {
  if (!existsSync(folder)) return []
  const entries = readdirSync(folder, { recursive: true, withFileTypes: true })
  const files = entries.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name))
  // Leave out installed packages: the bench installs the clients of other systems in its own folder.
  return files.filter((file) => !file.split(sep).includes('node_modules'))
}

function write(file: string, content: string): void {
  mkdirSync(dirname(join(project, file)), { recursive: true })
  writeFileSync(join(project, file), content)
}

function cruise(): readonly string[] {
  const cruiser = 'dependency-cruiser/bin/dependency-cruiser.mjs'
  const report = json(run(cruiser, 'src', 'console', '--config', '--output-type', 'json'))
  const { summary } = report as {
    summary: { violations: { from: string; rule: { name: string }; cycle?: { name: string }[] }[] }
  }
  return summary.violations.flatMap(({ from, rule, cycle = [] }) =>
    [from, ...cycle.map((file) => file.name)].map((file) => `${file} ${rule.name}`),
  )
}

function findFolderCycles(): readonly string[] {
  return complaintsOf('folder-cycles').map((line) => `${/: (\S+) imports/.exec(line)?.[1]} cycle`)
}

function findSecondMechanisms(): readonly string[] {
  return complaintsOf('second-mechanisms').map((line) => `${line.split(' ')[0]} twice`)
}

function complaintsOf(script: string): readonly string[] {
  const { stderr } = spawnSync(process.execPath, [`scripts/lint/${script}.mjs`], { cwd: project, encoding: 'utf8' })
  return stderr.split('\n').filter((line) => line !== '')
}

function lintStyle(): readonly string[] {
  const output = run('@biomejs/biome/bin/biome', 'lint', '--colors=off', '--max-diagnostics=none', '--reporter=github')
  const lines = output.matchAll(/^::\w+ title=(?:lint\/)?([^,]+),file=([^,]+)/gm)
  return Array.from(lines, ([, rule, file = '']) => `${relative(project, file)} ${rule}`)
}

function lintPromises(): readonly string[] {
  const report = json(run('oxlint/bin/oxlint', '--type-aware', '--format=json'))
  const { diagnostics } = report as { diagnostics: { code: string; filename: string }[] }
  return diagnostics.map(({ code, filename }) => `${filename} ${code.replace(/^.*\((.*)\)$/, '$1')}`)
}

function run(tool: string, ...args: readonly string[]): string {
  const { stdout, stderr } = spawnSync(process.execPath, [join(tools, tool), ...args], {
    cwd: project,
    encoding: 'utf8',
    maxBuffer: 64 * 1024 * 1024,
  })
  return stdout === '' ? stderr : stdout
}

function json(text: string): unknown {
  return JSON.parse(text.slice(text.indexOf('{')))
}
