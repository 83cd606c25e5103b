import { expect, test } from 'vitest'
import type { LogEvent, LogReport } from '../../../../src/telemetry/log/event.ts'
import { LogLevels, readLevels } from '../../../../src/telemetry/log/levels.ts'
import { Log } from '../../../../src/telemetry/log/log.ts'
import { type Logger, logTo } from '../../../../src/telemetry/log/logger.ts'
import { redactError, redactText } from '../../../../src/telemetry/log/redact.ts'
import { LogStore } from '../../../../src/telemetry/log/store.ts'

const report: LogReport = { level: 'info', module: 'disk', code: 'SLOW', message: 'the disk is slow' }
const event: LogEvent = { ...report, time: 1 }

test('log levels can be read from a text, for all modules and for some', () => {
  expect(readLevels('warn')).toEqual({ '': 'warn' })
  expect(readLevels('info, actor:cart = debug')).toEqual({ '': 'info', 'actor:cart': 'debug' })
  expect(readLevels('loud')).toBeUndefined()
  expect(readLevels('disk=')).toBeUndefined()
})

test('a module of the log without a level of its own has the level of the modules above it, or that of all modules', () => {
  const levels = new LogLevels({ '': 'warn', actor: 'info', 'actor:cart': 'debug' })
  expect(levels.isEnabled('disk', 'info')).toBe(false)
  expect(levels.isEnabled('actor:shop', 'info')).toBe(true)
  expect(levels.isEnabled('actor:shop', 'debug')).toBe(false)
  expect(levels.isEnabled('actor:cart', 'debug')).toBe(true)
})

test('a change of log levels applies to the next event, and is reported to listeners', () => {
  const shown: string[] = []
  const log = new Log({ wallTime: () => 5 }, ({ code }) => shown.push(code))
  const other = new LogLevels()
  const unfollow = log.levels.onChange((table) => other.replace(table))
  log.add({ ...report, level: 'debug' })
  log.levels.set('disk', 'debug')
  log.add({ ...report, level: 'debug', code: 'SLOWER' })
  unfollow()
  log.levels.set('disk', 'error')
  expect(shown).toEqual(['SLOWER'])
  expect(other.isEnabled('disk', 'debug')).toBe(true)
})

test('a log event names its time and node, and reaches every store of events', () => {
  const [shown, kept]: [LogEvent[], LogEvent[]] = [[], []]
  const log = new Log({ wallTime: () => 5 }, (each) => shown.push(each))
  log.node = 'n1'
  log.attach((each) => kept.push(each))
  log.add(report)
  expect(shown).toEqual([{ ...report, time: 5, node: 'n1' }])
  expect(kept).toEqual(shown)
})

test('an error of the application appears with its type, code and place, and without its texts', () => {
  const error = new TypeError('SECRET\n    at SECRET (/SECRET.js:1:1)', { cause: new Error('SECRET') })
  Object.assign(error, { code: 'ECONNREFUSED' })
  expect(redactError(error)).toMatch(/^TypeError ECONNREFUSED at (\w:)?\/.*log\.test\.ts:\d+:\d+$/)
  expect(redactError('SECRET')).toBe('a value of type string')
  const odd = Object.assign(new Error('SECRET'), { name: 'SECRET text', code: 'SECRET text', stack: 'SECRET' })
  expect(redactError(odd)).toBe('Error')
  const unreadable = new Proxy(new Error('x'), {
    get: () => {
      throw new Error('SECRET')
    },
  })
  expect(redactError(unreadable)).toBe('an unreadable error')
})

test.each([
  ['c:\\app\\a.js', 'c:\\app\\a.js'],
  ['C:/app/a.js', 'C:/app/a.js'],
  ['file:///C:/app/a.js', 'C:/app/a.js'],
])('the place of an error on Windows is the file %s, and not that of a package', (file, place) => {
  const stack = `Error: x\n    at f (C:\\app\\node_modules\\b.js:1:1)\n    at g (${file}:2:3)`
  expect(redactError(Object.assign(new Error('x'), { stack }))).toBe(`Error at ${place}:2:3`)
})

test("the log shows the texts of the application's errors only if the program allows that", () => {
  const log = new Log({ wallTime: () => 0, showsErrors: true })
  expect(log.describe(new Error('no such user'))).toBe('Error: no such user')
})

test('`redactText` removes credentials and line breaks, and shortens long texts', () => {
  expect(redactText('GET https://ann:pa55@host/x?api_key=abc&page=1 with Bearer abc.def')).toBe(
    'GET https://…@host/x?api_key=…&page=1 with Bearer …',
  )
  expect(redactText('one\n{"level":"error"}\u001b[31m')).toBe('one {"level":"error"} [31m')
  expect(redactText('postgres://ann:p@ss@host/shop')).toBe('postgres://…@host/shop')
  expect(redactText('x'.repeat(5_000))).toHaveLength(2_001)
})

test('Troupe calls the methods of a logger with the fields of the event and then its message, and with the logger as `this`', () => {
  class Pino {
    readonly lines: unknown[] = []
    readonly debug = (): void => undefined
    readonly warn = (): void => undefined
    readonly error = (): void => undefined
    info(fields: object, message: string): void {
      this.lines.push([fields, message])
    }
  }
  const logger = new Pino()
  logTo(logger, { ...event, node: 'n1', traceId: 'abc' }, () => expect.unreachable())
  expect(logger.lines).toEqual([[{ module: 'disk', code: 'SLOW', node: 'n1', trace_id: 'abc' }, 'the disk is slow']])
})

test('if the logger of the application throws or rejects, Troupe passes the event to its fallback, such as stderr', async () => {
  const otherwise: LogEvent[] = []
  const fail = (): never => {
    throw new Error('the stream is closed')
  }
  const logger: Logger = { debug: fail, info: fail, warn: async () => fail(), error: fail }
  logTo(logger, event, (each) => otherwise.push(each))
  logTo(logger, { ...event, level: 'warn' }, (each) => otherwise.push(each))
  await Promise.resolve()
  await Promise.resolve()
  expect(otherwise.map(({ level }) => level)).toEqual(['info', 'warn'])
})

test('the store of log events finds the newest events by level, module and position', () => {
  const store = new LogStore(() => 0)
  store.add(event)
  store.add({ ...event, level: 'error', module: 'actor:cart' })
  store.add({ ...event, level: 'error' })
  expect(store.query().map(({ position }) => position)).toEqual([1, 2, 3])
  expect(store.query({ level: 'warn' })).toHaveLength(2)
  expect(store.query({ module: 'actor' })).toHaveLength(1)
  expect(store.query({ after: 2 })).toHaveLength(1)
  expect(store.query({ limit: 2 }).map(({ position }) => position)).toEqual([2, 3])
})

test('the numbers of log events grow across a restart, even if the clock was set back', () => {
  const before = new LogStore(() => 1_000)
  // The clock of the program that reports the event is ahead.
  for (let at = 0; at < 3; at++) before.add({ ...event, time: 3_600_000 })
  const after = new LogStore(() => 2_000)
  after.add({ ...event, time: 2_000 })
  const positionsIn = (store: LogStore): number[] => store.query({ limit: 3 }).map(({ position }) => position)
  expect(positionsIn(after)[0]).toBeGreaterThan(Math.max(...positionsIn(before)))
})

test('the store of log events keeps a limited number of events, and of characters', () => {
  const store = new LogStore(() => 0)
  for (let at = 0; at < 5_000; at++) store.add(event)
  const many = store.query({ limit: 10_000 })
  expect(many.length).toBeGreaterThanOrEqual(1_000)
  expect(many.length).toBeLessThanOrEqual(2_000)
  expect(many.at(-1)?.position).toBe(5_000)
  for (let at = 0; at < 2_000; at++) store.add({ ...event, message: 'x'.repeat(2_000) })
  expect(JSON.stringify(store.query({ limit: 10_000 })).length).toBeLessThan(1_100_000)
})
