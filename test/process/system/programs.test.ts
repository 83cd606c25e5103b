/** Real programs whose files, locks and processes depend on the system. They also run under Wine and on a faked macOS. */

import { execFile, fork } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { promisify } from 'node:util'
import { afterEach, beforeEach, expect, onTestFinished, test } from 'vitest'
import { endAll, freePorts, main, OsProcess, root, troupe, until } from '../os-process.ts'

const PACKAGE = JSON.stringify(pathToFileURL(join(root, 'bundle/index.js')))
const LONG_TIMEOUT = ['--timeout', '3m']
/** Wine 8 has no `taskkill /t`, and its cmd.exe expands variables twice. */
const IS_WINE = process.platform === 'win32' && existsSync('C:/windows/system32/wineboot.exe')

let folder: string
beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'troupe Zoë '))
})
afterEach(async () => {
  await endAll()
  rmSync(folder, { recursive: true, maxRetries: 10 })
})

function write(name: string, text: string): string {
  writeFileSync(join(folder, name), text.replace("'troupe'", PACKAGE), { mode: 0o755 })
  return join(folder, name)
}

/** Returns the environment of the node's clients. */
async function startNode(name: string, environment = {}): Promise<Record<string, string>> {
  const address = `127.0.0.1:${(await freePorts(1))[0]}`
  const words = [main, 'start', '--listen', address, '--data-dir', join(folder, name)]
  await new OsProcess(process.execPath, words, environment).says('listens on')
  return { TROUPE_CONNECT: address }
}

async function outputOf(words: readonly string[], environment: Record<string, string>): Promise<string> {
  const { code, stdout, stderr } = await troupe(words, environment)
  if (code !== 0) throw new Error(stderr)
  return stdout
}

/** Starts a program that counts its start in a map, and keeps running. */
function startCounter(environment = {}): OsProcess {
  const code = `const { defineMap, open } = await import(${PACKAGE})
    const starts = (await open({ dataDir: ${JSON.stringify(folder)} })).map(defineMap('starts'))
    console.log('start ' + (await starts.increment('all', 1, { timeout: 180_000 })).value)
    setInterval(() => {}, 1000)`
  return new OsProcess(process.execPath, ['--input-type=module', '-e', code], environment)
}

test("the README's program keeps its data between two runs", async () => {
  const [, code = ''] = /```js\n(.*?)```/s.exec(readFileSync(join(root, 'README.md'), 'utf8')) ?? []
  const app = write('app.mjs', code)
  for (const visit of [1, 2]) {
    const { stdout } = await promisify(execFile)(process.execPath, [app], {
      cwd: folder,
      env: { ...process.env, FORCE_COLOR: '0' },
    })
    expect(stdout).toBe(`sent to ann\nvisit ${visit}\n`)
  }
})

test('a directory is refused while its owner runs, and is free after a kill although another process has its id', async () => {
  const owner = startCounter()
  await owner.says('start 1')
  expect((await startCounter().ended).stderr).toContain(`in use by process ${owner.pid}`)
  await owner.end()
  write('lock', readFileSync(join(folder, 'lock'), 'utf8').replace(/"pid":\d+/, `"pid":${process.pid}`))
  await startCounter().says('start 2')
})

test('the workers of pm2 agree on one new host when theirs is killed, also with a long temporary folder', async () => {
  const worker = { pm_id: '0', TMPDIR: join(folder, 'long'.repeat(25)) }
  mkdirSync(worker.TMPDIR)
  const host = startCounter(worker)
  await host.says('start 1')
  const guests = [1, 2, 3].map(() => startCounter(worker))
  await Promise.all(guests.map((guest) => guest.says('start')))
  await host.end()
  await startCounter(worker).says('start 5')
  expect(guests.filter(({ isRunning }) => !isRunning).map(({ stderr }) => stderr)).toEqual([])
})

test('a backup replaces an older file, and a new node restores it', async () => {
  const [old, fresh, file] = [await startNode('old'), await startNode('new'), write('today.backup', 'older')]
  await outputOf(['map', 'set', 'users', 'ann', 'Ann', ...LONG_TIMEOUT], old)
  await outputOf(['backup', file], old)
  await outputOf(['restore', file], fresh)
  expect(await outputOf(['map', 'get', 'users', 'ann', ...LONG_TIMEOUT], fresh)).toBe('Ann\n')
  expect(readdirSync(folder).sort()).toEqual(['new', 'old', 'today.backup'])
})

test('a node writes backups to a folder, and deletes the old ones', async () => {
  const node = await startNode('data', { TROUPE_BACKUP: `${folder}?every=1s&maxBackups=1` })
  await outputOf(['map', 'set', 'users', 'ann', 'Ann', ...LONG_TIMEOUT], node)
  const backups = (): string[] => readdirSync(folder).filter((name) => name.endsWith('.backup'))
  await until(() => backups().length > 0)
  const [first] = backups()
  await outputOf(['map', 'set', 'users', 'bob', 'Bob', ...LONG_TIMEOUT], node)
  await expect.poll(backups).not.toContain(first)
})

test('`troupe queue work` runs a command that npm has installed, with its arguments unchanged', async () => {
  const node = { ...(await startNode('data')), PATH: `${folder}${delimiter}${process.env.PATH}` }
  const script = write(
    'echo.cjs',
    "process.stdin.on('data', (value) => console.log(JSON.stringify([String(value), ...process.argv.slice(2)])))",
  )
  write('deliver', `#!/bin/sh\nexec "${process.execPath}" "${script}" "$@"\n`)
  write('deliver.cmd', `@"${process.execPath}" "%~dp0echo.cjs" %*\r\n`)
  const words = ['--to=ann', 'two words', '', 'a&b|c>d', 'say "hi"', 'C:\\my files\\']
  if (!IS_WINE) words.push('%PATH%', '100%', '!PATH!', 'a^b', '"&echo no&"')
  await outputOf(['queue', 'send', 'mails', 'hello', ...LONG_TIMEOUT], node)
  const output = await outputOf(['queue', 'work', 'mails', '--limit', '1', '--', 'deliver', ...words], node)
  expect(output).toContain(JSON.stringify(['hello', ...words]))
})

test.each(IS_WINE ? ['a program'] : ['a program', "a script's child"])(
  '`troupe queue work` ends %s that has lost its message',
  async (kind) => {
    const node = await startNode('data')
    const id = await outputOf(['queue', 'send', 'mails', 'hello', ...LONG_TIMEOUT], node)
    const program = write('wait.cjs', 'console.log(process.pid + " runs"); setTimeout(() => {}, 400_000)')
    const script = write('wait', `#!/bin/sh\n"${process.execPath}" "${program}"\nexit\n`)
    write('wait.cmd', `@"${process.execPath}" "%~dp0wait.cjs"\r\n`)
    const command = kind === 'a program' ? [process.execPath, program] : [script]
    const worker = new OsProcess(process.execPath, [main, 'queue', 'work', 'mails', '--', ...command], node)
    await worker.says('runs')
    await outputOf(['queue', 'remove', 'mails', id.trim(), ...LONG_TIMEOUT], node)
    await expect.poll(() => isRunning(Number.parseInt(worker.stdout, 10))).toBe(false)
  },
)

test('`troupe dev` lets its nodes close their directories', async () => {
  write('ports.json', JSON.stringify(await freePorts(3)))
  const dev = fork(main, ['dev', '--json', '--data-dir', folder], {
    execArgv: [],
    stdio: ['ignore', 'pipe', 'ignore', 'ipc'],
  })
  onTestFinished(() => void dev.kill())
  const ended = once(dev, 'exit')
  dev.stdout?.once('data', () => dev.disconnect())
  expect(await ended).toEqual([0, null])
  expect(readdirSync(folder).filter((node) => existsSync(join(folder, node, 'lock')))).toEqual([])
})

function isRunning(pid: number): boolean {
  try {
    return process.kill(pid, 0)
  } catch {
    return false
  }
}
