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
import { dirname, join, relative, sep } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'

/** A file that breaks a rule, with its content and the rule. */
interface Violation {
  readonly file: string
  readonly content: string
  readonly rule: string
  /** The folder that the linter names instead of the file, if it does. */
  readonly reported?: string
}

const root = fileURLToPath(new URL('../..', import.meta.url))
const project = realpathSync(mkdtempSync(join(tmpdir(), 'troupe-project-')))
const tools = join(root, 'node_modules')

/** Valid files, which the violations can import; no linter may report them. */
const validFiles: readonly (readonly [string, string])[] = [
  ['src/entry.ts', "export { port } from './host/port.ts'\n"],
  ['src/base/base.ts', 'export const base = 1\n'],
  ['src/protocol/core.ts', 'export type Core = string\n'],
  ['src/sharding/shard.ts', 'export const shard = 1\n'],
  ['src/machine/machine.ts', "import { shard } from '../sharding/shard.ts'\n\nexport const machine: number = shard\n"],
  ['src/wire/frame.ts', 'export type Frame = string\n'],
  [
    'src/host/port.ts',
    "import type { Core } from '../protocol/core.ts'\n\nexport const port = (core: Core): Core => core\n",
  ],
  ['src/driver/contract.ts', 'export const contract = 1\n'],
  ['src/driver/native/native.ts', "import type { Frame } from '../../wire/frame.ts'\n\nexport type Native = Frame\n"],
  ['src/data/map.ts', "import { contract } from '../driver/contract.ts'\n\nexport const map: number = contract\n"],
  ['src/message/queue.ts', "import { map } from '../data/map.ts'\n\nexport const queue: number = map\n"],
  ['src/runtime/table.ts', "export const table: ReadonlyMap<string, number> = new Map([['a', 1]])\n"],
  [
    'src/platform/clock.ts',
    "import { hrtime } from 'node:process'\n\nlet last = 0n\nexport function now(): bigint {\n  last = hrtime.bigint()\n  return last\n}\n",
  ],
  ['src/simulation/clock.ts', 'export const clock = 1\n'],
  ['src/server/answer.ts', 'export type Answer = string\n'],
  ['console/page.ts', "import type { Answer } from '../src/server/answer.ts'\n\nexport type Page = Answer\n"],
  [
    'test/unit/fine.test.ts',
    "import { readFileSync } from 'node:fs'\n\nexport const text: string = readFileSync('a', 'utf8')\n",
  ],
]

const layers: readonly Violation[] = [
  { file: 'src/base/high.ts', content: "import { shard } from '../sharding/shard.ts'", rule: 'layer-of-base' },
  { file: 'src/base/entry.ts', content: "import { port } from '../entry.ts'", rule: 'layer-of-base' },
  { file: 'src/protocol/high.ts', content: "import type { Frame } from '../wire/frame.ts'", rule: 'layer-of-protocol' },
  {
    file: 'src/protocol/side.ts',
    content: "import { machine } from '../machine/machine.ts'",
    rule: 'layer-of-protocol',
  },
  {
    file: 'src/sharding/side.ts',
    content: "import { machine } from '../machine/machine.ts'",
    rule: 'layer-of-sharding',
  },
  { file: 'src/machine/side.ts', content: "import type { Core } from '../protocol/core.ts'", rule: 'layer-of-machine' },
  { file: 'src/host/high.ts', content: "export type { contract } from '../driver/contract.ts'", rule: 'layer-of-host' },
  {
    file: 'src/cluster/high.ts',
    content: "import { contract } from '../driver/contract.ts'",
    rule: 'layer-of-cluster',
  },
  {
    file: 'src/driver/memory.ts',
    content: "import type { Frame } from '../wire/frame.ts'",
    rule: 'only-the-native-driver-sees-the-engine',
  },
  {
    file: 'src/driver/nats.ts',
    content: "import type { Native } from './native/native.ts'",
    rule: 'only-the-native-driver-sees-the-engine',
  },
  {
    file: 'src/driver/native/side.ts',
    content: "import { machine } from '../../machine/machine.ts'",
    rule: 'clients-know-formats-only',
  },
  { file: 'src/data/deep.ts', content: "import { machine } from '../machine/machine.ts'", rule: 'layer-of-data' },
  { file: 'src/data/side.ts', content: "import { queue } from '../message/queue.ts'", rule: 'layer-of-data' },
  {
    file: 'src/message/deep.ts',
    content: "import type { Native } from '../driver/native/native.ts'",
    rule: 'layer-of-message',
  },
  {
    file: 'src/platform/side.ts',
    content: "import { clock } from '../simulation/clock.ts'",
    rule: 'layer-of-platform',
  },
  {
    file: 'src/simulation/side.ts',
    content: "export const load = () => import('../platform/clock.ts')",
    rule: 'layer-of-simulation',
  },
  {
    file: 'console/deep.ts',
    content: "import type { contract } from '../src/driver/contract.ts'",
    rule: 'console-knows-the-api-only',
  },
  { file: 'src/garage/car.ts', content: "import { base } from '../base/base.ts'", rule: 'every-folder-has-a-layer' },
  {
    file: 'src/runtime/disk.ts',
    content: "import { readFileSync } from 'node:fs'",
    rule: 'node-modules-only-in-platform',
  },
  { file: 'src/simulation/bare.ts', content: "import type { Stats } from 'fs'", rule: 'node-modules-only-in-platform' },
  { file: 'src/host/egg.ts', content: "import type { Hen } from './hen.ts'\nexport type Egg = Hen", rule: 'no-cycles' },
  { file: 'src/host/hen.ts', content: "import type { Egg } from './egg.ts'\nexport type Hen = Egg", rule: 'no-cycles' },
  {
    file: 'src/host/south/low.ts',
    content: 'export const low = 1',
    rule: 'no-folder-cycles',
    reported: 'src/host/south',
  },
  {
    file: 'src/host/south/high.ts',
    content: "export { high } from '../north/high.ts'",
    rule: 'no-folder-cycles',
    reported: 'src/host/south',
  },
  {
    file: 'src/host/north/high.ts',
    content: 'export const high = 1',
    rule: 'no-folder-cycles',
    reported: 'src/host/north',
  },
  {
    file: 'src/host/north/low.ts',
    content: "export { low } from '../south/low.ts'",
    rule: 'no-folder-cycles',
    reported: 'src/host/north',
  },
  { file: 'src/host/lost.ts', content: "import { gone } from './gone.ts'", rule: 'no-unresolvable' },
  { file: 'src/cli/stranger.ts', content: "import { test } from 'vitest'", rule: 'only-declared-dependencies' },
  { file: 'src/cluster/index.ts', content: 'export const index = 1', rule: 'no-index-or-utils' },
  { file: 'src/host/utils.ts', content: 'export const utils = 1', rule: 'no-index-or-utils' },
]

const many = (count: number, line: string) => Array.from({ length: count }, () => line).join('\n')

const style: readonly Violation[] = [
  {
    file: 'src/runtime/date.ts',
    content: 'export const at = (): number => Date.now()',
    rule: 'style/noRestrictedGlobals',
  },
  {
    file: 'src/runtime/newdate.ts',
    content: 'export const at = (): unknown => new Date()',
    rule: 'style/noRestrictedGlobals',
  },
  { file: 'src/host/timer.ts', content: 'setTimeout(() => {}, 1)', rule: 'style/noRestrictedGlobals' },
  { file: 'src/host/interval.ts', content: 'setInterval(() => {}, 1)', rule: 'style/noRestrictedGlobals' },
  { file: 'src/host/immediate.ts', content: 'setImmediate(() => {})', rule: 'style/noRestrictedGlobals' },
  {
    file: 'src/host/stopwatch.ts',
    content: 'export const at = (): number => performance.now()',
    rule: 'style/noRestrictedGlobals',
  },
  { file: 'src/platform/timer.ts', content: 'setTimeout(() => {}, 1)', rule: 'style/noRestrictedGlobals' },
  { file: 'src/data/talk.ts', content: "console.log('x')", rule: 'style/noRestrictedGlobals' },
  { file: 'src/data/exit.ts', content: 'process.exit()', rule: 'style/noRestrictedGlobals' },
  {
    file: 'src/wire/buffer.ts',
    content: "export const bytes: Uint8Array = Buffer.from('x')",
    rule: 'style/noRestrictedGlobals',
  },
  { file: 'src/wire/escape.ts', content: 'globalThis.setTimeout(() => {}, 1)', rule: 'style/noRestrictedGlobals' },
  { file: 'src/driver/memory.ts', content: "fetch('x')", rule: 'style/noRestrictedGlobals' },
  {
    file: 'src/data/counter.ts',
    content: 'let counter = 0\nexport const next = (): number => ++counter',
    rule: 'plugin',
  },
  { file: 'src/data/cache.ts', content: 'export const cache = new Map<string, number>()', rule: 'plugin' },
  { file: 'src/data/static.ts', content: 'export class Counter {\n  static count = 0\n}', rule: 'plugin' },
  {
    file: 'src/platform/open.ts',
    content: 'export const open = (s: { listen(p: number): void }): void => s.listen(80)',
    rule: 'plugin',
  },
  { file: 'src/data/any.ts', content: 'export const any = (x: any): string => x', rule: 'suspicious/noExplicitAny' },
  {
    file: 'src/data/bang.ts',
    content: 'export const bang = (x?: string): string => x!',
    rule: 'style/noNonNullAssertion',
  },
  {
    file: 'src/data/type.ts',
    content: "import { Frame } from '../wire/frame.ts'\n\nexport type F = Frame",
    rule: 'style/useImportType',
  },
  { file: 'src/data/suffix.ts', content: "export { map } from './map'", rule: 'correctness/useImportExtensions' },
  { file: 'src/data/default.ts', content: 'export default 1', rule: 'style/noDefaultExport' },
  { file: 'src/data/enum.ts', content: 'export enum Colour {\n  red = 1,\n}', rule: 'style/noEnum' },
  {
    file: 'src/data/namespace.ts',
    content: 'export namespace N {\n  export const a = 1\n}',
    rule: 'style/noNamespace',
  },
  {
    file: 'src/data/property.ts',
    content: 'export class P {\n  constructor(readonly a: string) {}\n}',
    rule: 'style/noParameterProperties',
  },
  { file: 'src/data/CamelCase.ts', content: 'export const name = 1', rule: 'style/useFilenamingConvention' },
  {
    file: 'src/data/five.ts',
    content: 'export const five = (a: 1, b: 1, c: 1, d: 1, e: 1): number => a + b + c + d + e',
    rule: 'complexity/useMaxParams',
  },
  {
    file: 'src/data/long.ts',
    content: `export function long(): void {\n${many(61, '  long()')}\n}`,
    rule: 'complexity/noExcessiveLinesPerFunction',
  },
  {
    file: 'src/data/file.ts',
    content: `${many(800, '// one more')}\nexport const last = 1`,
    rule: 'style/noExcessiveLinesPerFile',
  },
]

const purity: readonly Violation[] = [
  {
    file: 'src/runtime/dice.ts',
    content: 'export const dice = (): number => Math.random()',
    rule: 'no-restricted-properties',
  },
  {
    file: 'src/runtime/uuid.ts',
    content: 'export const uuid = (): string => crypto.randomUUID()',
    rule: 'no-restricted-properties',
  },
  { file: 'src/base/async.ts', content: 'export async function f(): Promise<void> {}', rule: 'no-async-await' },
  {
    file: 'src/protocol/promise.ts',
    content: 'export const p: unknown = new Promise(() => {})',
    rule: 'no-restricted-globals',
  },
  { file: 'src/sharding/micro.ts', content: 'queueMicrotask(() => {})', rule: 'no-restricted-globals' },
  {
    file: 'src/machine/like.ts',
    content: 'export const later = (done: PromiseLike<void>): void => void done',
    rule: 'no-restricted-types',
  },
  {
    file: 'src/host/floating.ts',
    content: 'export const f = (g: () => Promise<void>): void => {\n  g()\n}',
    rule: 'no-floating-promises',
  },
  {
    file: 'src/host/misused.ts',
    content: 'export const f = (g: Promise<boolean>): number => (g ? 1 : 2)',
    rule: 'no-misused-promises',
  },
  {
    file: 'src/host/thenable.ts',
    content: 'export const f = async (): Promise<number> => await 1',
    rule: 'await-thenable',
  },
  { file: 'test/unit/sleep.test.ts', content: 'setTimeout(() => {}, 10)', rule: 'no-restricted-globals' },
  {
    file: 'test/scenario/nap.ts',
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
  symlinkSync(tools, join(project, 'node_modules'))
})

afterAll(() => rmSync(project, { recursive: true, force: true }))

describe.each([
  { name: 'dependency-cruiser', violations: layers, find: cruise },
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

  test.each(violations)('the linter reports that $file breaks the rule $rule', ({ file, rule, reported = file }) => {
    expect(found).toContain(`${reported} ${rule}`)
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
  const cruiser = 'dependency-cruiser/bin/dependency-cruise.mjs'
  const report = json(run(cruiser, 'src', 'console', '--config', '--output-type', 'json'))
  const { summary } = report as {
    summary: { violations: { from: string; rule: { name: string }; cycle?: { name: string }[] }[] }
  }
  return summary.violations.flatMap(({ from, rule, cycle = [] }) =>
    [from, ...cycle.map((file) => file.name)].map((file) => `${file} ${rule.name}`),
  )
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
