import { expect, test } from 'vitest'
import { defineMap } from '../../src/api/data/map/map.ts'
import { isTroupeError } from '../../src/base/error.ts'
import { pause } from '../../src/call/pause.ts'
import { json } from '../../src/tool/cli/terminal/text.ts'
import { FakeTerminal } from '../unit/tool/cli/fake-terminal.ts'
import type { TestApi } from '../unit/tool/server/api.ts'
import { openApiWorld } from '../unit/tool/server/cluster-api.ts'
import { golden, pageWithTable } from './golden.ts'
import { OLD, OPERATIONS, type Operation, type Subject, WRITER } from './map-operations.ts'

const PAGE = 'docs/reference/map-operations.md'

/** The options of `defineMap` for each kind. */
const KINDS = {
  hash: {},
  range: { sharding: 'range' },
  'hash-range': { sharding: 'hash-range' },
  directory: { sharding: 'directory' },
  eventual: { consistency: 'eventual', merge: 'last-writer-wins' },
  Paxos: { consensus: 'paxos' },
} as const

/** Runs an operation, and resolves with its result as JSON. A refusal is `{"error":{"code":…}}`. */
type Way = (operation: Operation, subject: Subject) => Promise<string>

const byLibrary: Way = async ({ library }, subject) => {
  try {
    return json(await library(subject))
  } catch (error) {
    if (!isTroupeError(error)) throw error
    return json({ error: { code: error.code, message: error.message } })
  }
}

/** Tools get the plain name of the map, whatever its kind. Only `clear` needs the full name and the kind. */
function filled(text: string, { name, key, revision, definition }: Subject): string {
  const full = text.includes('?') ? encodeURIComponent(definition.name) : definition.name
  const kind = name === 'eventual' || name === 'Paxos' ? name.toLowerCase() : 'strong'
  const named = text.replaceAll('MAP', name).replaceAll('FULL', full).replaceAll('KIND', kind)
  return named.replaceAll('KEY', key).replaceAll('REVISION', `${revision}`)
}

function byHttp(api: TestApi): Way {
  return async ({ http = '', body = {} }, subject) => {
    const end = new AbortController()
    const request = { body: filled(JSON.stringify(body), subject), signal: end.signal }
    const answer = await api.send(filled(http, subject), request)
    let text = typeof answer.body === 'string' ? answer.body : ''
    const lines = text === '' ? (answer.body as AsyncIterable<string>)[Symbol.asyncIterator]() : undefined
    while (lines !== undefined && !text.startsWith('data')) text = (await lines.next()).value
    end.abort()
    return text
  }
}

function byCommand(terminal: FakeTerminal): Way {
  return async ({ command = '' }, subject) => {
    const exitCode = await terminal.run(`${filled(command, subject)} --json`)
    return (exitCode === 0 ? terminal.out : terminal.errors).join('\n')
  }
}

/** Runs an operation on a new key, and checks its result and its effect. Resolves with `yes`, or the code of a refusal. */
async function cellOf(operation: Operation, way: Way, given: Omit<Subject, 'revision'>): Promise<string> {
  const { map, key, name } = given
  const { meanwhile, shows = /^/ } = operation
  const ttl = operation.isTimed === true && name !== 'Paxos' ? { ttl: 1500 } : {}
  // An eventually consistent map has no revisions.
  const revision = (await map.set(key, OLD, ttl)).revision ?? 1n
  const subject = { ...given, revision }
  const stateOf = async (): Promise<Operation['leaves']> => {
    const found = await map.get(key)
    return found === undefined ? 'absent' : { value: found.value, ...(found.ttl !== undefined && { expires: true }) }
  }
  const before = await stateOf()
  let result: string | undefined
  const running = way(operation, subject).then((text) => (result = text))
  if (meanwhile !== undefined) await subject.pause(100).then(() => result ?? meanwhile(subject))
  const text = await running
  const [, code] = /^\{"error":\{"code":"(\w+)"/.exec(text) ?? []
  const about = `${operation.name} on the ${name} map gave ${text}`
  // Every kind but the last two is a strong map with leaders, which can do everything.
  const refusals = name === 'eventual' || name === 'Paxos' ? ['UNSUPPORTED', 'INVALID_ARGUMENT'] : []
  expect.soft([undefined, ...refusals], about).toContain(code)
  expect.soft(text, about).toMatch(code === undefined ? shows : code)
  expect.soft(await stateOf(), about).toEqual(code === undefined ? (operation.leaves ?? before) : before)
  return code === undefined ? 'yes' : `\`${code}\``
}

/** Shortens a request or a command to its name and the option that the operation is about. */
function namesOf({ name, http, command }: Operation): readonly string[] {
  const hasOption = name.includes(' with ')
  const route = http?.replace(/\?.*?(?:&(\w+)=[^&]*)?$/, hasOption ? '?$1' : '')
  const words = command?.split(' ') ?? []
  const option = hasOption ? words.findLast((word) => word.startsWith('--')) : undefined
  const line = command && [...words.slice(0, words[0] === 'map' ? 2 : 1), option ?? []].flat().join(' ')
  return [route, line].map((text) => (text === undefined ? '–' : `\`${text}\``))
}

test('the reference shows what each operation does on each kind of map, in a program, by HTTP and on the command line', {
  tags: 'long',
}, async () => {
  const { cluster, open, serve, settled } = await openApiWorld()
  const { troupe, driver } = open('n1', [WRITER])
  const computer = cluster.computerOf(driver)
  const ports = { clock: computer, scheduler: computer }
  const http = byHttp(await serve('n1'))
  const command = byCommand(new FakeTerminal({ driver: cluster.applicationAt('n1'), ...ports }))
  const rows: string[][] = []
  let keys = 0
  for (const operation of OPERATIONS) {
    const ways = [byLibrary, ...(operation.http ? [http] : []), ...(operation.command ? [command] : [])]
    const cells: string[] = []
    for (const [name, options] of Object.entries<object>(KINDS)) {
      const definition = defineMap<number>(name, options)
      const subject = { troupe, name, options, definition, map: troupe.map(definition), pause: (ms: number) => pause(ports, ms) }
      const results = new Set<string>()
      for (const way of ways) {
        const cell = settled(cellOf(operation, way, { ...subject, key: `acme/${++keys}.` }))
        await expect.soft(cell, `${operation.name} on the ${name} map`).resolves.toBeDefined()
        results.add(await cell.catch(() => 'fails'))
      }
      expect.soft([...results], `${operation.name} on the ${name} map, in all ways`).toHaveLength(1)
      cells.push([...results].join(' or '))
    }
    rows.push([operation.name, ...cells, ...namesOf(operation)])
  }
  const found = pageWithTable(PAGE, ['operation', ...Object.keys(KINDS), 'HTTP', 'command'], rows)
  expect(found).toBe(golden(PAGE, found))
})
