import { cpSync, mkdtempSync, readdirSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest'
import { open } from '../../src/entry/index.ts'
import { endAll, main, OsProcess, root, troupe, until, withDevPorts } from './os-process.ts'

let directory: string

async function begin(): Promise<void> {
  directory = mkdtempSync(join(tmpdir(), 'troupe-dev-'))
  await withDevPorts(join(directory, 'data'))
}

async function end(): Promise<void> {
  await endAll()
  // Nodes whose `troupe dev` was killed end by themselves, and write to their directories until then.
  await until(() => !devs.flatMap(pidsOf).some(isAlive))
  devs.length = 0
  rmSync(directory, { recursive: true, force: true })
}

/** Every `troupe dev` process that was started since `begin`, or the npm that runs it. */
const devs: OsProcess[] = []

/** The process ids that a `troupe dev` has printed, as text or JSON. */
function pidsOf({ stdout }: OsProcess): number[] {
  return [...stdout.matchAll(/\bpid"?:? ?(\d+)/g)].map(([, pid]) => Number(pid))
}

function startNpm(words: readonly string[]): OsProcess {
  const npm = new OsProcess('npm', ['start', ...words], {}, { terminal: true })
  devs.push(npm)
  return npm
}

interface DevNode {
  readonly node: string
  readonly address: string
  readonly pid: number
}

/** Starts `troupe dev` and waits until it is ready. */
async function startDev(): Promise<{ readonly dev: OsProcess; readonly nodes: readonly DevNode[] }> {
  const dev = new OsProcess(process.execPath, [main, 'dev', '--json', '--data-dir', join(directory, 'data')])
  devs.push(dev)
  await dev.says('"event":"ready"', 30_000)
  return { dev, nodes: events(dev, 'ready')[0]?.nodes ?? [] }
}

interface DevEvent {
  readonly event: string
  readonly node: string
  readonly pid: number
  readonly nodes: readonly DevNode[]
  /** The link to the web console. */
  readonly console: string
}

function events(dev: OsProcess, name: string): readonly DevEvent[] {
  const all = dev.stdout.split('\n').filter((line) => line.startsWith('{'))
  return all.map((line): DevEvent => JSON.parse(line)).filter(({ event }) => event === name)
}

function isAlive(pid: number): boolean {
  try {
    return process.kill(pid, 0)
  } catch {
    return false
  }
}

describe('one `troupe dev`', () => {
  let shared: Awaited<ReturnType<typeof startDev>>
  beforeAll(async () => {
    await begin()
    shared = await startDev()
  })
  afterAll(end)

  test('a second `troupe dev` in the same directory ends with an error that says that one is already running', async () => {
    const second = await troupe(['dev', '--data-dir', join(directory, 'data')])
    expect(second.code).toBe(1)
    expect(second.stderr).toContain('ADDRESS_IN_USE')
    expect(second.stderr).toContain("another 'troupe dev'")
  })

  test('a write from a second terminal survives kill -9 of its leader, and `troupe dev` restarts that node', async () => {
    const { dev, nodes } = shared
    const connect = ['--connect', nodes.map((node) => node.address).join(',')]
    expect(await troupe(['map', 'set', 'greetings', 'hello', 'Hi', ...connect])).toMatchObject({ code: 0 })
    const [page = '', token] = events(dev, 'ready')[0]?.console.split('#token=') ?? []
    const { until: end } = JSON.parse(Buffer.from(token?.split('.')[0] ?? '', 'base64url').toString())
    expect(end).toBeLessThanOrEqual(Date.now() + 12 * 3_600_000)
    const shown = await fetch(`${page}api/value?map=greetings&key=hello`, {
      headers: { authorization: `Bearer ${token}` },
    })
    expect(await shown.json()).toMatchObject({ value: 'Hi' })

    const { leader } = JSON.parse((await troupe(['where', 'hello', '--map', 'greetings', '--json', ...connect])).stdout)
    const victim = nodes.find(({ node }) => node === leader)
    process.kill(victim?.pid ?? 0, 'SIGKILL')
    expect(await troupe(['map', 'get', 'greetings', 'hello', ...connect])).toMatchObject({ code: 0, stdout: 'Hi\n' })
    expect(await troupe(['map', 'set', 'greetings', 'hello', 'again', ...connect])).toMatchObject({ code: 0 })

    await until(() => events(dev, 'restarted').length === 1)
    expect(events(dev, 'ended')[0]).toMatchObject({ node: leader, pid: victim?.pid })
    expect(events(dev, 'restarted')[0]?.node).toBe(leader)
    await using client = await open({ connect: nodes.map((node) => node.address) })
    await until(async () => {
      const status = await client.cluster.status({ timeout: 1000 }).catch(() => undefined)
      return status?.members.every(({ state }) => state === 'up') === true
    })
  })

  test('Ctrl-C ends every node of `troupe dev`, and the data is there after the next start', async () => {
    const pids = pidsOf(shared.dev)
    const connect = ['--connect', shared.nodes.map((node) => node.address).join(',')]
    await troupe(['map', 'set', 'm', 'k', 'kept', ...connect])
    const { stderr } = shared.dev
    expect(await shared.dev.end('SIGINT')).toMatchObject({ code: 0, stderr })
    expect(pids.filter(isAlive)).toEqual([])

    const second = await startDev()
    expect(second.nodes.map((node) => node.address)).toEqual(shared.nodes.map((node) => node.address))
    expect(await troupe(['map', 'get', 'm', 'k', ...connect])).toMatchObject({ code: 0, stdout: 'kept\n' })
    await second.dev.end('SIGTERM')
  })
})

/** The lock files: a running node has one, and a node that ended in an orderly way has none. */
function locks(): string[] {
  const files = readdirSync(join(directory, 'data'), { recursive: true, encoding: 'utf8' })
  return files.filter((file) => basename(file).startsWith('lock'))
}

describe('several starts', () => {
  beforeEach(begin)
  afterEach(end)

  test.each(['SIGKILL', 'SIGHUP'] as const)(
    'when `troupe dev` ends by %s, its nodes end too and leave no lock file',
    async (signal) => {
      const { dev, nodes } = await startDev()
      expect(locks()).toHaveLength(3)
      await dev.end(signal)
      await expect.poll(() => nodes.filter(({ pid }) => isAlive(pid))).toEqual([])
      expect(locks()).toEqual([])
    },
  )

  test.each(['SIGTERM', 'SIGKILL', 'SIGHUP'] as const)(
    'when %s ends only the npm process of `npm start`, the nodes end too and leave no lock file',
    async (signal) => {
      const npm = startNpm(['--', '--data-dir', join(directory, 'data')])
      await npm.says('Try in a second terminal', 60_000)
      const pids = pidsOf(npm)
      expect(pids.length).toBe(3)
      process.kill(npm.pid, signal)
      await expect.poll(() => pids.filter(isAlive)).toEqual([])
      // Wait for all processes that npm has started, because they hold its output.
      await npm.ended
      expect(locks()).toEqual([])
    },
  )

  test('a node that loses its terminal drains, ends and leaves no lock file', async () => {
    const words = ['start', '--listen', '127.0.0.1:0', '--data-dir', join(directory, 'data')]
    const node = new OsProcess(process.execPath, [main, ...words])
    await node.says('listens on')
    expect(locks()).toHaveLength(1)
    expect(await node.end('SIGHUP')).toMatchObject({ code: 0 })
    expect(locks()).toEqual([])
  })

  test('`npm start` runs `troupe dev`, and the commands that it suggests work', async () => {
    // A copy of the checkout, so that the data of a developer's own cluster is not touched.
    const copy = join(directory, 'checkout')
    const folders = ['test/workload', 'bundle', 'dist', 'src', 'scripts']
    for (const part of [...folders, 'package.json', 'package-lock.json', 'tsconfig.json']) {
      cpSync(join(root, part), join(copy, part), { recursive: true, preserveTimestamps: true })
    }
    symlinkSync(join(root, 'node_modules'), join(copy, 'node_modules'))
    const npm = startNpm(['--prefix', copy])
    await npm.says('Try in a second terminal', 60_000)
    const line = (word: string): string[] => {
      const found = npm.stdout.split('\n').find((text) => text.includes(word)) ?? ''
      return found.trim().split(/ {2,}/)[0]?.split(' ') ?? []
    }
    for (const [word, output] of [
      ['map set', /^revision \d+\n$/],
      ['map get', /^Hi\n$/],
      ['where', /leader +n\d at 127/],
      ['status', /3 of 3 nodes up/],
    ] as const) {
      const [command = '', ...words] = line(word)
      expect(command).toBe('node')
      const tried = await new OsProcess(
        process.execPath,
        words.map((text) => text.replace(/^bundle/, join(copy, 'bundle'))),
      ).ended
      expect(tried.stdout).toMatch(output)
    }
    expect(readFileSync(join(copy, '.troupe/ports.json'), 'utf8')).toContain('[')
    const pids = pidsOf(npm)
    expect(pids.length).toBe(3)
    await npm.end('SIGINT')
    expect(pids.filter(isAlive)).toEqual([])
  })
})
