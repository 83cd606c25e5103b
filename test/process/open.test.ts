import { type ChildProcess, spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, describe, expect, test } from 'vitest'
import { defineMap } from '../../src/api/data/map/map.ts'
import { parseOptions } from '../../src/api/runtime/options.ts'
import { startThreadedEngine } from '../../src/platform/engine/threaded-engine.ts'
import { ProcessLog } from '../../src/platform/log/process-log.ts'
import { open } from '../../src/platform/open.ts'

const cleanups: (() => void)[] = []
afterEach(() => {
  for (const cleanup of cleanups.splice(0)) cleanup()
})

const entry = new URL('../../bundle/index.js', import.meta.url).href

interface Run {
  readonly process: ChildProcess
  /** Resolves with the next line that the program prints. */
  readonly line: () => Promise<string>
  readonly ended: Promise<{ readonly code: number | null; readonly errors: string }>
}

/** Runs a program that can use everything that the package exports. */
function run(program: string, env: NodeJS.ProcessEnv = {}): Run {
  const source = `import * as troupe from '${entry}'; const { open, defineMap, handleSignals } = troupe; ${program}`
  const child = spawn(process.execPath, ['--input-type=module', '--eval', source], {
    env: { ...process.env, TROUPE_LOG_LEVEL: 'info,disk=warn', ...env },
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  cleanups.push(() => child.kill('SIGKILL'))
  let output = ''
  let errors = ''
  child.stdout.on('data', (chunk) => {
    output += chunk
  })
  child.stderr.on('data', (chunk) => {
    errors += chunk
  })
  const ended = once(child, 'close').then(([code]) => ({ code: code as number | null, errors }))
  const line = async (): Promise<string> => {
    while (!output.includes('\n')) {
      await Promise.race([
        once(child.stdout ?? child, 'data'),
        ended.then((end) => Promise.reject(new Error(end.errors))),
      ])
    }
    const at = output.indexOf('\n')
    const next = output.slice(0, at)
    output = output.slice(at + 1)
    return next
  }
  return { process: child, line, ended }
}

function temporaryDirectory(): string {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-open-'))
  cleanups.push(() => rmSync(directory, { recursive: true, force: true }))
  return directory
}

describe('a process', () => {
  test.each(['thread', 'inline'])('a process ends by itself after `close` (engine: %s)', async (engine) => {
    const program = `
      const node = await open({ engine: '${engine}', listen: '127.0.0.1:0' })
      const { members } = await node.cluster.status()
      const client = await open({ connect: [members[0].address] })
      await client.map(defineMap('m')).set('k', 1)
      await client.close()
      await node.close()
      console.log('closed')`
    const { line, ended } = run(program)
    expect(await line()).toBe('closed')
    expect(await ended).toEqual({ code: 0, errors: '' })
  })

  test('a node keeps its data directory when the program changes its working directory', async () => {
    const program = `
      process.chdir('${temporaryDirectory()}')
      const node = await open({ dataDir: 'data' })
      process.chdir('/')
      await node.map(defineMap('m')).set('k', 'kept')
      console.log((await node.map(defineMap('m')).get('k')).value)
      await node.close()`
    const { line, ended } = run(program)
    expect(await line()).toBe('kept')
    expect(await ended).toEqual({ code: 0, errors: '' })
  })

  test('Node.js prints no warning about too many listeners when many calls share one AbortSignal', async () => {
    const program = `
      const node = await open()
      const end = new AbortController()
      const { signal } = end
      const jobs = node.queue(troupe.defineQueue('jobs'))
      const follow = async (items) => { for await (const item of items); }
      const waits = Array.from({ length: 20 }, (_, at) => [
        jobs.send(at, { signal }),
        jobs.work(() => undefined, { signal }).ended,
        node.queue(troupe.defineQueue('idle')).request(1, { signal }),
        follow(jobs.receive({ signal })),
        follow(node.map(defineMap('m')).watch({ signal })),
        follow(node.topic(troupe.defineTopic('t')).subscribe({ signal })),
        follow(node.observe('l', { signal })),
        node.lock('l', { signal }),
      ]).flat()
      setTimeout(() => end.abort(), 500)
      await Promise.allSettled(waits)
      await node.close()
      console.log('closed')`
    // A busy machine delays the event loop, about which Troupe would warn.
    const { line, ended } = run(program, { TROUPE_LOG_LEVEL: 'error' })
    expect(await line()).toBe('closed')
    expect(await ended).toEqual({ code: 0, errors: '' })
  })

  test('an engine continues to work while the application in its process blocks the event loop', async () => {
    const over = join(temporaryDirectory(), 'over')
    const program = `
      const { existsSync } = await import('node:fs')
      const node = await open({ listen: '127.0.0.1:0' })
      const { members } = await node.cluster.status()
      console.log(members[0].address)
      await new Promise((resolve) => setTimeout(resolve, 200))
      console.log('busy')
      while (!existsSync('${over}'));
      console.log('idle')
      await node.close()`
    const { line } = run(program)
    const client = await open({ connect: [await line()] })
    expect(await line()).toBe('busy')
    for (let at = 0; at < 50; at++) await client.map(defineMap('m')).set('k', at)
    writeFileSync(over, '')
    expect(await line()).toBe('idle')
    await client.close()
  })

  test('a process that gets SIGTERM drains, closes, and exits with code 0', async () => {
    const program = `
      const node = await open()
      handleSignals(node)
      node.signal.addEventListener('abort', () => console.log('draining'))
      await node.map(defineMap('m')).set('k', 1)
      console.log('ready')`
    const { process: child, line, ended } = run(program)
    expect(await line()).toBe('ready')
    child.kill('SIGTERM')
    expect(await line()).toBe('draining')
    expect(await ended).toEqual({ code: 0, errors: '' })
  })

  test('a process that gets SIGTERM lets handlers and writes finish', async () => {
    const program = `
      const node = await open()
      handleSignals(node)
      const jobs = node.queue(troupe.defineQueue('jobs'))
      jobs.work(async ({ value }, { signal }) => {
        console.log('begun')
        await new Promise((resolve) => node.signal.addEventListener('abort', resolve))
        await node.map(defineMap('m')).set('late', value)
        console.log(signal.aborted ? 'aborted' : 'finished')
      })
      await jobs.send('a')
      node.signal.addEventListener('abort', async () => {
        const writes = Array.from({ length: 100 }, (_, at) => node.map(defineMap('m')).set(String(at), at))
        const ends = await Promise.allSettled(writes)
        console.log(ends.filter(({ status }) => status === 'fulfilled').length)
      })`
    const { process: child, line, ended } = run(program)
    expect(await line()).toBe('begun')
    child.kill('SIGTERM')
    expect([await line(), await line()].sort()).toEqual(['100', 'finished'])
    expect(await ended).toEqual({ code: 0, errors: '' })
  })

  test('a process exits at once at a signal that comes a second or more after the first', async () => {
    const program = `
      const stuck = { ...troupe.memoryDriver(), close: () => new Promise(() => {}) }
      const node = await open({ driver: stuck })
      handleSignals(node)
      node.signal.addEventListener('abort', () => console.log('draining'))
      setInterval(() => {}, 1000)
      console.log('ready')`
    const { process: child, line, ended } = run(program)
    expect(await line()).toBe('ready')
    child.kill('SIGINT')
    expect(await line()).toBe('draining')
    const insisting = setInterval(() => child.kill('SIGTERM'), 100)
    expect(await ended.finally(() => clearInterval(insisting))).toEqual({ code: 143, errors: '' })
  })

  test('a signal that is repeated at once lets the job finish, and no other job begins while the server closes', async () => {
    const program = `
      const { once } = await import('node:events')
      const node = await open({ driver: troupe.memoryDriver() })
      const jobs = node.queue(troupe.defineQueue('jobs'))
      const signalled = once(process, 'SIGTERM')
      await jobs.sendAll([1, 2])
      jobs.work(async ({ value }) => {
        console.log('begun ' + value)
        await signalled
        process.emit('SIGTERM', 'SIGTERM')
      })
      const before = async () => {
        await new Promise((done) => setTimeout(done, 300))
        console.log('waiting ' + (await jobs.stats()).waiting)
      }
      handleSignals(node, { before })
      setInterval(() => {}, 1000)`
    const { process: child, line, ended } = run(program)
    expect(await line()).toBe('begun 1')
    child.kill('SIGTERM')
    expect(await line()).toBe('waiting 1')
    expect(await ended).toEqual({ code: 0, errors: '' })
  })
})

/** Replaces the open log files by one that refuses every write; by default with the error of a broken disk. */
const breakLog = (into = 'process.execPath', flags = 'r'): string => `
  const { closeSync, fstatSync, openSync, readdirSync, statSync } = await import('node:fs')
  const directory = process.env.DIRECTORY
  const logs = readdirSync(directory).filter((name) => name.startsWith('log-'))
  const nodes = new Set(logs.map((name) => statSync(directory + '/' + name).ino))
  for (let descriptor = 3; descriptor < 500; descriptor++) {
    try {
      if (!nodes.has(fstatSync(descriptor).ino)) continue
    } catch {
      continue
    }
    closeSync(descriptor)
    // A file gets the lowest free descriptor, so those below this one are filled first.
    while (openSync(${into}, '${flags}') < descriptor);
  }`

describe('a failed disk', () => {
  const start = (engine: string, hooks: string): Run =>
    run(
      `const node = await open({ engine: '${engine}', dataDir: process.env.DIRECTORY }, ${hooks})
      node.signal.addEventListener('abort', () => console.log('aborted with', node.signal.reason.code))
      const map = node.map(defineMap('m'))
      await map.set('k', 1)
      ${breakLog()}
      console.log(await map.set('k', 2).then(() => 'written', (error) => error.code))
      await node.close()`,
      { DIRECTORY: temporaryDirectory() },
    )

  test.each(['thread', 'inline'])(
    'a failed disk ends the process with code 74 and the reason on stderr (engine: %s)',
    async (engine) => {
      const { code, errors } = await start(engine, '{}').ended
      expect(code).toBe(74)
      expect(errors).toMatch(/^troupe: the node has stopped: DISK_FAILED: .*log-/)
    },
  )

  test('with the option `onFatal`, a program goes on after its disk has failed, and only its calls fail', async () => {
    const running = start('thread', '{ onFatal: (error, code) => console.log(error.code, code) }')
    const lines = [await running.line(), await running.line(), await running.line()]
    expect(lines.toSorted()).toEqual(['DISK_FAILED 74', 'OUTCOME_UNKNOWN', 'aborted with DISK_FAILED'])
    expect(await running.ended).toEqual({ code: 0, errors: '' })
  })
})

test.each(['thread', 'inline'])(
  'a full disk does not end the process, and after `close` the data directory opens again with all acknowledged writes (engine: %s)',
  async (engine) => {
    const running = run(
      `const options = { engine: '${engine}', dataDir: process.env.DIRECTORY }
    const node = await open(options)
    node.signal.addEventListener('abort', () => console.log('aborted with', node.signal.reason.code))
    const map = node.map(defineMap('m'))
    await map.set('k', 1)
    ${breakLog("'/dev/full'", 'w')}
    const { code, cause } = await map.set('k', 2).catch((error) => error)
    console.log(code, code === 'OUTCOME_UNKNOWN' ? cause.code : '')
    console.log((await map.get('k').catch((error) => error)).message)
    await node.close()
    const again = await open(options)
    console.log('k is', (await again.map(defineMap('m')).get('k')).value)
    await again.close()`,
      { DIRECTORY: temporaryDirectory() },
    )
    expect(await running.line()).toBe('aborted with DISK_FAILED')
    expect(await running.line()).toBe('OUTCOME_UNKNOWN DISK_FAILED')
    expect(await running.line()).toMatch(/^the disk has no room for log-.*ENOSPC.*Make room, then start the node again/)
    expect(await running.line()).toMatch(/^k is [12]$/)
    const { code, errors } = await running.ended
    expect(code).toBe(0)
    expect(errors).toMatch(/^troupe: the node has stopped: DISK_FAILED: the disk has no room/)
  },
)

describe('a threaded engine', () => {
  test('if an engine that runs in its own thread cannot start, `open` rejects with the reason, and the thread ends', async () => {
    const dataDir = temporaryDirectory()
    const settings = parseOptions({ dataDir })
    const { driver: _driver, logger: _logger, ...cloneable } = settings
    const log = new ProcessLog(settings)
    const engine = await startThreadedEngine(cloneable, log)
    await expect(startThreadedEngine(cloneable, log)).rejects.toMatchObject({ code: 'DIRECTORY_IN_USE' })
    await engine.close()
    const again = await startThreadedEngine(cloneable, log)
    expect(again.node).toBe(engine.node)
    await again.close()
  })
})
