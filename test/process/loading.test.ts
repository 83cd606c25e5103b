import { cpSync, mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import { createRequire } from 'node:module'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { afterEach, expect, onTestFinished, test } from 'vitest'
import * as sources from '../../src/entry/index.ts'
import { endAll, freePorts, main, OsProcess, root } from './os-process.ts'

afterEach(endAll)

const CHUNKS = join(root, 'bundle/platform/shared')

/** Runs an ES module within the package, and returns the JSON that it prints. */
async function resultOf<Result>(code: string): Promise<Result> {
  const head = "import { createRequire } from 'node:module'; const require = createRequire(import.meta.url)"
  const { stdout, stderr } = await new OsProcess(process.execPath, ['--input-type=module', '-e', `${head}\n${code}`])
    .ended
  expect(stderr).toBe('')
  return JSON.parse(stdout)
}

/** Like `resultOf`, with a copy of the package, whose chunks the code can remove as an upgrade in place does. */
function resultWithCopy<Result>(code: string): Promise<Result> {
  const copy = mkdtempSync(join(tmpdir(), 'troupe-loading-'))
  onTestFinished(() => rmSync(copy, { recursive: true }))
  for (const part of ['package.json', 'bundle/index.cjs', 'bundle/platform'])
    cpSync(join(root, part), join(copy, part), { recursive: true })
  return resultOf(`
    process.chdir(${JSON.stringify(copy)})
    const { defineEntity, defineQueue, memoryDriver, open, TroupeError } = require(process.cwd() + '/bundle/index.cjs')
    const { restTimer } = require(process.cwd() + '/bundle/platform/shared/loaded.cjs')
    const upgrade = () => require('node:fs').renameSync('bundle/platform/shared', 'old')
    const pause = () => new Promise((resolve) => setTimeout(resolve, 1))
    ${code}`)
}

test('a client that writes to a map loads one chunk of at most 450 kB, and none of the heavy modules of Node', async () => {
  const [port] = await freePorts(1)
  await new OsProcess(process.execPath, [main, 'start', '--listen', `127.0.0.1:${port}`]).says('listens on')
  const { files, ofNode } = await resultOf<Record<'files' | 'ofNode', string[]>>(`
    clearTimeout(require('./bundle/platform/shared/loaded.cjs').restTimer)
    const { defineMap, open } = await import('./bundle/index.js')
    const troupe = await open({ connect: ['127.0.0.1:${port}'] })
    await troupe.map(defineMap('users')).set('ann', { name: 'Ann' }, { timeout: 120_000 })
    await troupe.close()
    console.log(JSON.stringify({ files: Object.keys(require.cache), ofNode: process.moduleLoadList }))`)
  // If this fails, see `LATER` in scripts/bundle/chunks.mjs.
  expect(files.map((file) => basename(file).replace(/-.{8}\.cjs$/, ''))).toEqual(['loaded.cjs', 'index.cjs', 'client'])
  expect(statSync(files[2] ?? '').size).toBeLessThan(450_000)
  expect(ofNode).toContain('NativeModule net')
  expect(ofNode.filter((name) => /^NativeModule (child_process|cluster|dns|http|tls|v8)$/.test(name))).toEqual([])
})

test('`troupe map get` loads the chunk of a client, and neither an engine nor a driver of another one', async () => {
  const [port] = await freePorts(1)
  await new OsProcess(process.execPath, [main, 'start', '--listen', `127.0.0.1:${port}`]).says('listens on')
  const list = `import { createRequire } from 'node:module'
    const require = createRequire(${JSON.stringify(main)})
    clearTimeout(require('../platform/shared/loaded.cjs').restTimer)
    process.on('exit', () => console.log(JSON.stringify(Object.keys(require.cache))))`
  const words = ['map', 'get', 'users', 'ann', '--connect', `127.0.0.1:${port}`, '--timeout', '2m']
  const preload = ['--import', `data:text/javascript,${encodeURIComponent(list)}`]
  const files: string[] = JSON.parse((await new OsProcess(process.execPath, [...preload, main, ...words]).ended).stdout)
  expect(files.map((file) => basename(file))).toContainEqual(expect.stringMatching(/^client-/))
  expect(files.reduce((bytes, file) => bytes + statSync(file).size, 0)).toBeLessThan(1_400_000)
})

test('each chunk loads as the first one, and finds all that it imports', async () => {
  const chunks = readdirSync(CHUNKS).filter((file) => file.endsWith('.cjs'))
  expect(chunks.length).toBeGreaterThan(20)
  // Within a cycle, a chunk would read an export that does not exist yet.
  const missing = await resultOf(`
    const missing = []
    for (const chunk of ${JSON.stringify(chunks)}) {
      for (const file of Object.keys(require.cache)) if (file.includes('bundle')) delete require.cache[file]
      const loaded = require('./bundle/platform/shared/loaded.cjs')
      const { loader } = loaded
      clearTimeout(loaded.restTimer)
      const check = (exports, name) => exports[name] ?? void missing.push(chunk + ' ' + String(name))
      loaded.loader = (name, load) => loader(name, name.startsWith('node:') ? load : () => new Proxy(load(), { get: check }))
      require('./bundle/platform/shared/' + chunk)
    }
    console.log(JSON.stringify(missing))`)
  expect(missing).toEqual([])
})

test('the package exports the same kinds of values as the sources', () => {
  const kinds = (exported: object): object =>
    Object.fromEntries(Object.entries(exported).map(([name, value]) => [name, typeof value]))
  expect(kinds(createRequire(import.meta.url)('../../bundle/index.cjs'))).toEqual(kinds(sources))
})

test('a date is stored whole although its encoder was loaded under a fake `Date`', async () => {
  const stored = await resultOf(`
    const { defineMap, memoryDriver, open } = await import('./bundle/index.js')
    const RealDate = Date
    globalThis.Date = class extends RealDate {}
    const troupe = await open({ driver: memoryDriver() })
    const map = troupe.map(defineMap('dates'))
    await map.set('first', [new Date(1)])
    globalThis.Date = RealDate
    await map.set('second', [new Date(2)])
    const [date] = (await map.get('second')).value
    console.log(JSON.stringify([date.getTime(), date.constructor === Date]))
    await troupe.close()`)
  expect(stored).toEqual([2, true])
})

test('a tracer provider that is registered after `open` gets the spans', async () => {
  const names = await resultOf(`
    const { defineMap, memoryDriver, open } = await import('./bundle/index.js')
    const troupe = await open({ driver: memoryDriver() })
    const { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } = require('@opentelemetry/sdk-trace-node')
    const exporter = new InMemorySpanExporter()
    new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register()
    await troupe.trace('visit', () => troupe.map(defineMap('users')).set('ann', 'Ann'))
    console.log(JSON.stringify(exporter.getFinishedSpans().map(({ name }) => name)))
    await troupe.close()`)
  expect(names).toEqual(expect.arrayContaining(['set users', 'visit']))
})

test('a mock of a module of Node does not outlast its test', async () => {
  const calls = await resultOf(`
    const { memoryDriver, open } = await import('./bundle/index.js')
    const crypto = require('node:crypto')
    const { randomBytes } = crypto
    let calls = 0
    crypto.randomBytes = (size) => (calls++, randomBytes(size))
    await (await open({ driver: memoryDriver() })).close()
    crypto.randomBytes = randomBytes
    calls = 0
    await (await open({ driver: memoryDriver() })).close()
    console.log(calls)`)
  expect(calls).toBe(0)
})

test('a first use right after an upgrade in place fails with a remedy, and the program can drain', async () => {
  const failure = await resultWithCopy(`
    clearTimeout(restTimer)
    const troupe = await open({ driver: memoryDriver() })
    upgrade()
    const error = await troupe.spawn(async () => {}).catch((error) => error)
    await troupe.drain()
    console.log(JSON.stringify([error instanceof TroupeError, error.code, error.message]))`)
  expect(failure).toEqual([true, 'UNSUPPORTED', expect.stringContaining('Restart the program')])
})

test('a program that has run for some seconds uses new parts after an upgrade in place, and its node lives on', async () => {
  const result = await resultWithCopy(`
    let events = ''
    const log = (_, message) => void (events += message)
    const troupe = await open({ logger: { debug: log, info: log, warn: log, error: log } })
    // Timers keep their order, so the program has loaded all chunks after these.
    await new Promise((resolve) => setTimeout(resolve, 3000))
    for (let turn = 0; turn < 500; turn++) await pause()
    upgrade()
    const queue = troupe.queue(defineQueue('mails'))
    const handled = new Promise((resolve) => queue.work(resolve))
    // The first call to an entity needs the renewer, which the node's thread loads.
    const counter = defineEntity('counter', { state: () => 0, handlers: { read: () => 0 } })
    troupe.entity(counter, 'a').read().catch(() => {})
    while (!events.includes('a thread has failed')) await pause()
    await queue.send('hi', { timeout: 120_000 })
    console.log(JSON.stringify((await handled).value))
    await troupe.drain()`)
  expect(result).toBe('hi')
})
