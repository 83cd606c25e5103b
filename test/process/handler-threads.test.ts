/** Handlers in worker threads. */

import { spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Worker } from 'node:worker_threads'
import { afterAll, expect, onTestFinished, test, vi } from 'vitest'
import { defineQueue, inThread, memoryDriver, open, type QueueOptions } from '../../src/entry/index.ts'

const LONG_TIMEOUT = { timeout: 120_000 }
const folder = mkdtempSync(join(tmpdir(), 'troupe #threads '))
let files = 0
afterAll(() => rmSync(folder, { recursive: true }))

function moduleOf(code: string, type = 'mjs'): string {
  const file = join(folder, `${files++}.${type}`)
  const head = "import fs from 'node:fs'; import { parentPort, threadId } from 'node:worker_threads';"
  writeFileSync(file, type === 'mjs' ? head + code : code)
  return file
}

async function queueOf(options: QueueOptions = {}) {
  const troupe = await open({ driver: memoryDriver() })
  onTestFinished(() => troupe.close())
  return troupe.queue(defineQueue<unknown>('jobs/heavy', { retry: () => 0, ...options }))
}

test.each([
  ['export default', 'mjs'],
  ['module.exports =', 'cjs'],
  ['exports.default =', 'cjs'],
])('a handler after `%s` gets its value and its idempotency key, and stores a result', async (start, type) => {
  const queue = await queueOf()
  queue.work(inThread(moduleOf(`${start} ({ value }, c) => c.result([value, c.idempotencyKey('a/b')])`, type)))
  const value = { at: new Date(5), sizes: new Map([['a', 1n]]) }
  const { id } = await queue.send(value)
  expect(await queue.result(id, LONG_TIMEOUT)).toEqual([value, `jobs/heavy/${id}/a/b`])
})

test('a request gets what a thread returns, or the reason why that cannot be stored', async () => {
  const queue = await queueOf()
  queue.work(inThread(moduleOf('export default ({ value }) => value || (() => {})')))
  expect(await queue.request(7, LONG_TIMEOUT)).toBe(7)
  await expect(queue.request(0, LONG_TIMEOUT)).rejects.toMatchObject({ code: 'UNSERIALIZABLE' })
})

test('a handler in a thread slows its queue down, and loses no attempt', async () => {
  const queue = await queueOf({ maxAttempts: 1 })
  const troupe = new URL('../../bundle/index.js', import.meta.url)
  const code = `import { slowDown } from '${troupe}'; export default () => { throw slowDown('1h', { cause: () => {} }) }`
  await queue.sendAll([1, 2])
  queue.work(inThread(moduleOf(code)))
  await expect.poll(() => queue.stats(), LONG_TIMEOUT).toMatchObject({ waiting: 2, held: 2, dead: 0 })
})

test('handlers compute at the same time, report progress meanwhile, and leave their threads to later ones', async () => {
  const queue = await queueOf()
  const code = `export default ({ value }, { progress, result }) => {
    progress('busy'); parentPort.postMessage(null); while (!fs.existsSync(value)); result(threadId) }`
  queue.work(inThread(moduleOf(code)), { concurrency: 2 })
  const sent = await queue.sendAll(Array(10).fill(join(folder, 'go')))
  for (const { id } of sent.slice(0, 2)) await expect.poll(() => queue.inspect(id)).toMatchObject({ progress: 'busy' })
  writeFileSync(join(folder, 'go'), '')
  expect(new Set(await Promise.all(sent.map(({ id }) => queue.result(id, LONG_TIMEOUT)))).size).toBe(2)
})

test.each([
  [
    "throw Object.assign(new Error('no'), { name: 'Bad', status: 429 })",
    { name: 'Bad', status: 429, stack: expect.stringContaining('.mjs') },
  ],
  ["throw Object.assign(new Error('no'), { code: 'X', cause: () => {} })", { code: 'X', message: 'no' }],
  ['process.exit(3)', { code: 'HANDLER_FAILED' }],
  ["return new Promise(() => setTimeout(() => { throw new Error('late') }))", { message: 'late' }],
  ['context.emit()', { code: 'UNSUPPORTED' }],
  ['context.result(1, { retention: -1 })', { code: 'INVALID_ARGUMENT' }],
  ['context.progress(() => {})', { code: 'UNSERIALIZABLE' }],
])('`%s` fails one attempt', async (code, error) => {
  const retry = vi.fn<(error: unknown) => number>(() => 0)
  const queue = await queueOf({ retry })
  queue.work(
    inThread(
      moduleOf(`export default ({ attempt }, context) => { if (attempt === 1) ${code}; context.result(attempt) }`),
    ),
  )
  expect(await queue.request(0, LONG_TIMEOUT)).toBe(2)
  expect(retry.mock.calls[0]?.[0]).toMatchObject(error)
})

test('the removal of a message aborts the signal of its handler, and ends an endless loop', async () => {
  const queue = await queueOf()
  const aborted = join(folder, 'aborted')
  const handler = inThread(
    moduleOf(`export default async ({ value }, { progress, signal }) => {
    progress('busy'); await new Promise((go) => signal.onabort = go); fs.mkdirSync(value); for (;;); }`),
  )
  const holdTimers = () => {
    for (const end = Date.now() + LONG_TIMEOUT.timeout; !existsSync(aborted) && Date.now() < end;);
  }
  queue.work((message, context) => handler(message, context).finally(holdTimers))
  const { id } = await queue.send(aborted)
  await expect.poll(() => queue.inspect(id)).toMatchObject({ progress: 'busy' })
  using posted = vi.spyOn(Worker.prototype, 'postMessage')
  await queue.remove(id)
  await expect.poll(() => posted.mock.contexts.at(-1)).toHaveProperty('threadId', -1)
  expect(existsSync(aborted)).toBe(true)
})

test('the context of an earlier message does not reach a later one', async () => {
  const queue = await queueOf()
  const code =
    'let first; export default async (_, c) => c.result(await (first ??= c).progress(1).catch((e) => e.message))'
  queue.work(inThread(moduleOf(code)))
  expect(await queue.request(1, LONG_TIMEOUT)).toBeUndefined()
  expect(await queue.request(2, LONG_TIMEOUT)).toContain('the handler has ended')
})

test.each([
  ['export const handle = () => {}', 'exports no handler'],
  [
    `import { inThread } from '${new URL('../../bundle/index.js', import.meta.url).href}'; inThread(import.meta.url)`,
    'module of its own',
  ],
])('a module that is no handler fails its attempts with the remedy (%#)', async (code, remedy) => {
  const queue = await queueOf({ maxAttempts: 1 })
  queue.work(inThread(moduleOf(code)))
  await expect(queue.request(1, LONG_TIMEOUT)).rejects.toHaveProperty(
    'details.failure',
    expect.stringContaining(remedy),
  )
})

test('a relative path and a missing file are refused at once', () => {
  expect(() => inThread('./job.js')).toThrow('import.meta.url')
  expect(() => inThread(join(folder, 'job'))).toThrow('with its extension')
})

test("the result of a handler in a thread follows JSON's rules if its queue has them", async () => {
  const queue = await queueOf({ values: 'json' } as QueueOptions)
  queue.work(inThread(moduleOf("export default (_, { result }) => result([new URL('a:b')])")))
  expect(await queue.request(1, LONG_TIMEOUT)).toEqual(['a:b'])
})

test('a flood of progress becomes a few reports, and the last one arrives', async () => {
  const progress = vi.fn<(value: unknown) => void>()
  const context = { signal: new AbortController().signal, dueAt: undefined, idempotencyKey: () => 'q/1/a', progress }
  const code = 'performance.now = () => 0; export default (_, c) => { for (let n = 0; n <= 1000; n++) c.progress(n) }'
  await inThread(moduleOf(code))({} as never, context)
  expect(progress.mock.calls.flat()).toEqual([0, 1, 2, 3, 4, 1000])
})

test('a path in place of a handler is refused with the remedy', async () => {
  const queue = await queueOf()
  for (const path of [folder, new URL(import.meta.url)]) expect(() => queue.work(path as never)).toThrow('inThread')
})

/** Runs a program that prints the result of one message, and closes. */
function runOnce(module: string, ...flags: string[]) {
  const program = moduleOf(`
    import { defineQueue, inThread, memoryDriver, open } from '${new URL('../../bundle/index.js', import.meta.url).href}'
    const troupe = await open({ driver: memoryDriver() })
    const queue = troupe.queue(defineQueue('q', { maxAttempts: 1 }))
    queue.work(inThread(process.argv[2]))
    console.log(await queue.request(1, { timeout: ${LONG_TIMEOUT.timeout} }))
    await troupe.close()`)
  return spawnSync(process.execPath, [...flags, program, module], { encoding: 'utf8', ...LONG_TIMEOUT })
}

test('a program prints all output of its handler, and only warns of a return value that cannot be copied', () => {
  const code =
    "export default (_, c) => { for (const line of 'abc') console.log(line); c.result('d'); return () => {} }"
  expect(runOnce(moduleOf(code))).toMatchObject({
    status: 0,
    stdout: 'a\nb\nc\nd\n',
    stderr: expect.stringContaining('CONTENT_DROPPED'),
  })
})

test('a TypeScript module loads through a hook for `require`, as tsx and ts-node have', () => {
  const hook = moduleOf("require.extensions['.ts'] = require.extensions['.js']", 'cjs')
  expect(runOnce(moduleOf("exports.default = (_, c) => c.result('a')", 'ts'), '--require', hook).stdout).toBe('a\n')
})
