import { spawnSync } from 'node:child_process'
import { mkdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterAll, beforeAll, expect, test } from 'vitest'

const root = fileURLToPath(new URL('../..', import.meta.url))
const project = join(root, 'temp', 'mistakes')
const FLAGS = '--noEmit --strict --skipLibCheck --target es2022 --module nodenext --pretty false --ignoreConfig'
/** TypeScript puts these sentences before the error of every overloaded function. */
const PREFACE = /No overload matches this call\.\s+The last overload gave the following error\.\s+/
const HEAD = [
  "import { crdt, defineMap, defineQueue, defineWorkflow, type Troupe, type WorkflowRun } from 'troupe'",
  "import { z } from 'zod'",
  'const schema = z.object({ to: z.string() })',
  'type Mail = { to: string }',
  'declare const troupe: Troupe',
]

/** Each line of code has `»` at the place of its only error. */
const MISTAKES: readonly (readonly [code: string, message: string])[] = [
  ["defineQueue('q', { »maxAttemps: 3 })", "Did you mean to write 'maxAttempts'?"],
  ["defineQueue('q', { schema, »maxAttemps: 3 })", "Did you mean to write 'maxAttempts'?"],
  ["defineQueue('q', { schema, perKey: { »concurency: 1 } })", "Did you mean to write 'concurrency'?"],
  ["defineQueue<Mail>('q', { »maxAttempts: '3' })", "'number'"],
  ["defineQueue<Mail>('q', { values: 'json', »overflow: 'drop' })", 'Overflow'],
  ["defineQueue<Mail>('q', { result: z.number(), »lease: '30 seconds' })", 'Duration'],
  ["defineQueue<Mail, number>('q', { »result: Number })", 'StandardSchema'],
  ["defineQueue('q', { schema, result: schema, »retry: 3 })", 'RetryPolicy'],
  ["defineQueue('q', { schema: { »to: z.string() } })", 'StandardSchema'],
  ["defineQueue('q', { »schema: z.string().transform(Number) })", 'the schema must accept what it returns'],
  ["defineQueue<Mail>('q', { »schema })", 'leave out the type argument'],
  ["troupe.queue(defineQueue<Mail>('q', { »lease: 'soon' })).work(({ value }) => value.to)", 'Duration'],
  ["defineMap<Mail>('m', { »tll: '1h' })", "'tll' does not exist"],
  ["defineMap('m', { schema, »sharding: 'ranges' })", `Did you mean '"range"'?`],
  ["defineMap('m', { »limit: 1000 })", 'MapLimit'],
  ["defineMap('m', { »consensus: 'raft' })", '"paxos"'],
  ["defineMap('m', { consensus: 'paxos', »ttl: 5 })", "'ttl' does not exist"],
  ["defineMap<Mail>('m', { »consistency: 'weak' })", '"eventual"'],
  ["defineMap<Mail>('m', »{ merge: 'keep-both' })", "Property 'consistency' is missing"],
  ["defineMap<Mail>('m', »{ consistency: 'eventual' })", "Property 'merge' is missing"],
  ["defineMap<Mail>('m', { consistency: 'eventual', »merge: 'newest' })", '"last-writer-wins"'],
  ["defineMap<Mail>('m', { consistency: 'eventual', merge: 'keep-both', »cache: true })", "'cache' does not exist"],
  ["defineMap('m', { consistency: 'eventual', merge: crdt.counter(), »ttl: 'soon' })", 'Duration'],
  ["defineMap('m', { »schema: Number })", 'StandardSchema'],
  ["defineMap<Mail>('m', { »schema })", 'leave out the type argument'],
  ["troupe.map(defineMap('m', { schema, »ttl: '1 hour' })).watch()", 'Duration'],
  ["troupe.map(defineMap<Mail>('m', { »ttl: 'soon' })).get('a').then((entry) => entry?.value.to)", 'Duration'],
  ["defineWorkflow('w', async (run, id: string) => id, { »timout: '1h' })", "Did you mean to write 'timeout'?"],
  ["defineWorkflow('w', async (run, mail) => mail.to, { input: schema, »timeout: '1 hour' })", 'Duration'],
  ["defineWorkflow('w', async (run) => (await run.signal('a')).to, { signals: { a: schema }, »runs: 5 })", 'Limits'],
  ["defineWorkflow('w', async (run: WorkflowRun<{ a: 1 }>, id: string) => id, { »version: '2' })", "'number'"],
  ["defineWorkflow('w', async () => 1, { input: { »to: z.string() } })", 'StandardSchema'],
  ["defineWorkflow('w', async () => 1, { signals: { »paid: Number } })", 'StandardSchema'],
  ["defineWorkflow('w', async (run, mail) => 1, { input: schema, »key: (mail) => mail.to.length })", "'string'"],
  ["defineWorkflow('w', (run, mail) => »mail.to, { input: schema })", 'Promise'],
  ["defineWorkflow('w', () => »1)", 'Promise'],
  ["defineWorkflow<string, string>('w', async (run, id) => id, { »retention: 'week' })", 'Duration'],
]

/** A missing option has no field, so the compiler describes the whole argument. */
function mostCharacters(code: string): number {
  return code.includes('»{') ? 600 : 300
}

beforeAll(() => {
  mkdirSync(join(project, 'node_modules'), { recursive: true })
  symlinkSync(root, join(project, 'node_modules', 'troupe'), 'junction')
  writeFileSync(join(project, 'main.mts'), [...HEAD, ...MISTAKES.map(([code]) => code.replace('»', ''))].join('\n'))
})
afterAll(() => rmSync(project, { recursive: true, force: true }))

test.each([
  [7, '@typescript/native/bin/tsc'],
  [6, 'typescript/lib/tsc.js'],
])('TypeScript %i gives one short error at the wrong field of a definition', { tags: 'long' }, (_, compiler) => {
  const words = [join(root, 'node_modules', compiler), ...FLAGS.split(' '), 'main.mts']
  const { stdout } = spawnSync(process.execPath, words, { cwd: project, encoding: 'utf8' })
  const errors = Array.from(
    stdout.matchAll(/^main\.mts\((\d+),(\d+)\): error TS\d+: (.*(?:\r?\n .*)*)/gm),
    ([, line, column, text = '']) => {
      const code = MISTAKES[Number(line) - HEAD.length - 1]?.[0].replace('»', '') ?? ''
      const at = Number(column) - 1
      return { code: `${code.slice(0, at)}»${code.slice(at)}`, message: text.replace(PREFACE, '') }
    },
  )
  expect(errors).toEqual(MISTAKES.map(([code, message]) => ({ code, message: expect.stringContaining(message) })))
  expect(
    errors.filter(({ code, message }) => message.length > mostCharacters(code) || /overload/i.test(message)),
  ).toEqual([])
})
