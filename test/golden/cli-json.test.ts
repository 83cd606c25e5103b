import { readFileSync } from 'node:fs'
import { expect, test } from 'vitest'
import { defineActor } from '../../src/api/actor/server/definition.ts'
import { FakeTerminal } from '../unit/tool/cli/fake-terminal.ts'
import { order } from '../unit/tool/workflows.ts'
import { golden } from './golden.ts'

const FILE = 'test/golden/cli-json.txt'
const released = readFileSync(new URL('./cli-json.txt', import.meta.url), 'utf8').trimEnd().split('\n')

/** Command lines in the order in which they run. ID stands for the last `id` that one of them has printed. */
const LINES = [
  'map set m k {"a":[1]} --json-value',
  'map get m k',
  'map scan m',
  'map watch m --from 0 --limit 1',
  'maps',
  'map delete m k',
  'map clear m --yes',
  'queue send q text --header a=b',
  'queue peek q',
  'queue inspect q ID',
  'queue move q ID --delay 0',
  'queues',
  'queue stats q',
  'queue work q --limit 1',
  'queue send q text',
  'queue remove q ID',
  'queue pause q',
  'queue resume q',
  'queue purge q',
  'queue redrive q',
  'schedule set q daily text --every 1d',
  'schedules',
  'schedule next q daily',
  'schedule pause q daily',
  'schedule resume q daily',
  'schedule remove q daily',
  'queue delete q --yes',
  'topic publish t text --key k',
  'topic tail t --from earliest --limit 1 --group g',
  'topics',
  'topic groups t',
  'topic reset t g --to earliest',
  'topic delete-group t g',
  'topic delete t --yes',
  'workflow start order text --id a',
  'workflow signal order a confirmed text',
  'workflow result order a',
  'workflow show order a',
  'workflow runs',
  'workflows',
  'workflow fork order a charge --id b',
  'workflow kill order b --yes',
  'workflow result order b',
  'locks',
  'actors',
  'send counter text',
  'stop counter',
  'status',
  'members',
  'where k --map m',
  'token --name ann',
  'map get',
] as const

/** The path and type of each field, such as `receipt.durability string`. */
function fieldsOf(value: unknown, path = ''): readonly string[] {
  if (Array.isArray(value)) return value.length === 0 ? [`${path}[]`] : fieldsOf(value[0], `${path}[]`)
  if (typeof value !== 'object' || value === null) return [`${path} ${value === null ? 'null' : typeof value}`.trim()]
  return Object.entries(value).flatMap(([name, part]) => fieldsOf(part, path === '' ? name : `${path}.${name}`))
}

test('no field of the output of --json is renamed or removed, because scripts read it', async () => {
  const terminal = new FakeTerminal({ workflows: [order] })
  terminal.environment.TROUPE_SECRET = 'a secret of at least 32 bytes, for tests'
  await terminal.troupe.lock('l', { value: 'ann' })
  const counter = defineActor('counter', { state: () => 0, handlers: {}, message: () => undefined })
  await terminal.troupe.spawn(counter, { name: 'counter' })
  const found: string[] = []
  let id = ''
  for (const line of LINES) {
    await terminal.run(`${line.replace('ID', id)} --json`)
    const [printed = terminal.errors[0] ?? ''] = terminal.out
    const document = JSON.parse(printed)
    id = document.id ?? id
    found.push(...new Set(fieldsOf(document).map((field) => `${line}: ${field}`)))
  }
  expect(released.filter((field) => !found.includes(field))).toEqual([])
  const text = `${found.join('\n')}\n`
  expect(text).toBe(golden(FILE, text))
})
