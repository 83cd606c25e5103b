import { expect, test } from 'vitest'
import { defineQueue } from '../../../../src/api/message/queue.ts'
import type { SpanRecord } from '../../../../src/telemetry/span.ts'
import type { Screen } from '../../../../src/tool/cli/terminal/screen.ts'
import { report } from '../server/node-reports.ts'
import { FakeTerminal } from './fake-terminal.ts'

const event = { time: Date.UTC(2026, 0, 31, 12), level: 'warn', module: 'cluster', code: 'NODE_LOST' } as const

test('`troupe log` prints the events of all nodes, and names the nodes that do not answer', async () => {
  const terminal = new FakeTerminal()
  const events = [{ ...event, node: 'n1', message: 'node n2 does not answer' }]
  terminal.replaced = { events: async () => ({ events, next: 'n1=1', silent: ['n2'] }) }
  expect(await terminal.run('log')).toBe(0)
  expect(terminal.out).toEqual(['2026-01-31 12:00:00.000 WARN  n1 NODE_LOST: node n2 does not answer'])
  expect(terminal.errors).toEqual(['troupe: no answer from n2'])
  await terminal.run('log --json')
  expect(JSON.parse(terminal.out[0] ?? '')).toEqual(events[0])
})

test('`troupe log --follow` prints further events until it is interrupted', async () => {
  const terminal = new FakeTerminal()
  const asked: unknown[] = []
  terminal.replaced = {
    events: async (options) => {
      asked.push(options?.after)
      if (asked.length === 2) terminal.interrupt()
      return { events: [{ ...event, message: `event ${asked.length}` }], next: `n1=${asked.length}`, silent: [] }
    },
  }
  expect(await terminal.run('log --follow --level warn')).toBe(0)
  expect(asked).toEqual([undefined, 'n1=1'])
  expect(terminal.out).toHaveLength(2)
})

test('`troupe log level` sets a level on all nodes, and fails if a node does not answer', async () => {
  const terminal = new FakeTerminal()
  const set: unknown[] = []
  terminal.replaced = {
    setLogLevel: async (module, level) => {
      set.push([module, level])
      return set.length === 1 ? [] : ['n3']
    },
  }
  expect(await terminal.run('log level actor:cart debug')).toBe(0)
  expect(await terminal.run('log level all warn')).toBe(1)
  expect(set).toEqual([
    ['actor:cart', 'debug'],
    ['', 'warn'],
  ])
  expect(await terminal.run('log level disk loud')).toBe(2)
})

const members = ['n1', 'n2'].map((node) => ({ node, address: `${node}:1`, state: 'up' as const, generation: 1 }))
const status = { cluster: 'shop', answeredBy: 'n1', level: 1, mendedPieces: 0, members, groups: [] }

test('without a terminal, `troupe top` prints one page, whose lines fit the width', async () => {
  const terminal = new FakeTerminal()
  terminal.width = 60
  terminal.replaced = { status: async () => status, nodes: async () => [] }
  for (let at = 0; at < 3; at++) await terminal.troupe.queue(defineQueue(`${'q'.repeat(50)}${at}`)).send(1)
  expect(await terminal.run('top --every 100ms')).toBe(0)
  expect(terminal.out[0]).toBe('cluster shop: 2 of 2 nodes up, 0 entries/s')
  for (const line of terminal.out) expect(line.length).toBeLessThanOrEqual(60)
  expect(terminal.out.join('\n')).not.toContain('\u001b')
})

test('`troupe top` adds up the calls of a key on all nodes, and shows the busiest key first', async () => {
  const terminal = new FakeTerminal()
  const busy = (key: string, calls: number) => ({ kind: 'map', name: 'users', key, calls, allCalls: 100 }) as const
  const nodes = [
    report('n1', { busyKeys: [busy('ann', 50), busy('bob', 40)] }),
    report('n2', { busyKeys: [busy('bob', 80)] }),
  ]
  terminal.replaced = { status: async () => status, nodes: async () => nodes }
  await terminal.run('top --every 100ms')
  const keys = terminal.out.filter((line) => line.includes('users')).map((line) => line.replaceAll(/ +/g, ' '))
  expect(keys).toEqual(['"bob" users 60 %', '"ann" users 25 %'])
})

test('on a terminal, `troupe top` draws pages until the user stops it', async () => {
  const terminal = new FakeTerminal()
  const pages: (readonly string[])[] = []
  let stop = (): void => {}
  let isOpen = false
  const screen: Screen = {
    open: (stopped) => {
      stop = stopped
      isOpen = true
    },
    draw: (lines) => {
      pages.push(lines)
      if (pages.length === 2) stop()
    },
    close: () => {
      isOpen = false
    },
  }
  terminal.screen = screen
  terminal.replaced = { status: async () => status, nodes: async () => [] }
  expect(await terminal.run('top --every 100ms')).toBe(0)
  expect([pages.length, isOpen, terminal.out]).toEqual([2, false, []])
})

test('`troupe trace` finds a trace by the first digits of its id, and draws it', async () => {
  const terminal = new FakeTerminal()
  const traceId = 'ab12'.repeat(8)
  const times = { startUs: 0, durationUs: 1_000 }
  const span: SpanRecord = {
    traceId,
    spanId: '1',
    name: 'GET /',
    kind: 'server',
    ...times,
    attributes: {},
    service: 'web',
  }
  const summary = { traceId, name: 'GET /', service: 'web', start: 0, durationUs: 1_000, spans: 1, hasFailed: false }
  terminal.traces = {
    list: async ({ text = '' }) => ({
      items: traceId.startsWith(text) ? [{ ...summary, hasRoot: true }] : [],
      silent: [],
    }),
    find: async () => ({ traceId, spans: [span], omitted: 0, silent: [] }),
    close: async () => undefined,
  }
  expect(await terminal.run('trace ab12')).toBe(0)
  expect(terminal.out[1]).toMatch(/^GET \/ +web +1 ms +█+$/)
  expect(await terminal.run('trace beef')).toBe(1)
  expect(terminal.errors[0]).toContain('no node has the trace beef')
  await terminal.run('traces')
  expect(terminal.out[0]).toContain('ab12ab12ab12')
})
