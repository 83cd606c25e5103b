/** A program with its own node starts, dies, and starts again. */

import { cpSync, mkdtempSync, readdirSync, renameSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { defineMap, type OpenOptions, open, type Troupe, type TroupeError } from '../../src/entry/index.ts'
import { endAll, freePorts, OsProcess, until } from './os-process.ts'

const CALL = { timeout: 180_000 }
const NOW = { ...CALL, wait: false }
const present = defineMap('present')
let scratch: string
let dataDir: string
beforeEach(() => {
  scratch = mkdtempSync(join(tmpdir(), 'troupe-restart-'))
  dataDir = join(scratch, 'data')
  return () => rmSync(scratch, { recursive: true, force: true })
})
const opened: Troupe[] = []
afterEach(async () => {
  await endAll()
  await Promise.all(opened.splice(0).map((troupe) => troupe.close()))
})

async function load(options: OpenOptions, onFatal?: (error: TroupeError) => void): Promise<Troupe> {
  opened.push(await open(options, onFatal && { onFatal }))
  return opened.at(-1) as Troupe
}

/** Starts a program that holds a lock and a key with this name for an hour. */
async function holder(name: string, options: OpenOptions, environment = {}): Promise<OsProcess> {
  const code = `
    import { defineMap, open } from 'troupe'
    const troupe = await open(${JSON.stringify(options)})
    const call = { timeout: 180000 }
    await troupe.lock('${name}', { ...call, ttl: '1h' })
    await troupe.lock('${name} with a delay', { ...call, ttl: '1h', lockDelay: '1h' })
    await (await troupe.lease({ ...call, ttl: '1h' })).set(defineMap('present'), '${name}', true, call)
    console.log('holding')`
  const program = new OsProcess(process.execPath, ['--input-type=module', '-e', code], environment)
  await program.says('holding')
  return program
}

async function locked(troupe: Troupe): Promise<string[]> {
  return (await troupe.cluster.locks(CALL)).map(({ name }) => name).filter((name) => !name.endsWith('delay'))
}

test('the locks and keys of a killed program end at the next start, unless a lock has a delay', async () => {
  await (await holder('a', { dataDir })).end()
  const troupe = await load({ dataDir })
  await troupe.lock('a', CALL)
  await expect.poll(() => troupe.map(present).get('a', CALL), CALL).toBeUndefined()
  await expect(troupe.lock('a with a delay', NOW)).rejects.toMatchObject({ code: 'LOCKED' })
  await troupe.close()
  expect(readdirSync(join(dataDir, 'leases'))).toEqual([])
})

test('a client and a guest keep their locks when the program with the node is killed', async () => {
  const listen = `127.0.0.1:${(await freePorts(1))[0]}`
  const host = await holder('host', { dataDir, listen }, { pm_id: '0' })
  const guest = await holder('guest', { dataDir, listen }, { pm_id: '1' })
  await holder('client', { connect: [listen] })
  const observer = await load({ connect: [listen] })
  await host.end()
  await expect.poll(() => locked(observer), CALL).toEqual(['client', 'guest'])
  await guest.end()
  const troupe = await load({ dataDir, listen })
  await expect.poll(() => locked(troupe), CALL).toEqual(['client'])
})

test('a suspended guest keeps its locks', async () => {
  const host = await holder('host', { dataDir }, { pm_id: '0' })
  ;(await holder('guest', { dataDir }, { pm_id: '1' })).kill('SIGSTOP')
  await host.end()
  const troupe = await load({ dataDir })
  await until(() => readdirSync(join(dataDir, 'leases')).length === 1)
  expect(await locked(troupe)).toEqual(['guest'])
})

test('a member of a cluster ends the locks of its killed predecessor', async () => {
  const members = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  const node = (at: number) => ({ dataDir: `${dataDir}${at}`, listen: members[at] ?? '', join: members, shards: 2 })
  const [first] = await Promise.all([0, 1, 2].map((at) => holder(`n${at}`, node(at))))
  await first?.end()
  const troupe = await load(node(0))
  await expect.poll(() => locked(troupe), CALL).toEqual(['n1', 'n2'])
})

test.skipIf(process.platform === 'win32').each([
  ['DIRECTORY_UNUSABLE', ''],
  ['DIRECTORY_IN_USE', 'lock'],
])('an idle node stops with %s if its data is deleted, and says so', async (code, file) => {
  const failed = vi.fn<(error: TroupeError) => void>()
  await load({ dataDir }, failed)
  // The data leaves in one step, because the node may add a file while a directory is being emptied.
  renameSync(join(dataDir, file), join(scratch, 'trash'))
  rmSync(join(scratch, 'trash'), { recursive: true })
  await until(() => failed.mock.calls.length > 0)
  expect(failed.mock.calls[0]?.[0]).toMatchObject({ code, message: expect.stringContaining('deleted') })
})

test.skipIf(process.platform !== 'linux')('a node stops if a copy replaces its directory', async () => {
  const failed = vi.fn<(error: TroupeError) => void>()
  await load({ dataDir }, failed)
  // The node may rename a new file meanwhile.
  cpSync(dataDir, `${dataDir}.copy`, { recursive: true, filter: (file) => !file.endsWith('.new') })
  renameSync(dataDir, `${dataDir}.old`)
  renameSync(`${dataDir}.copy`, dataDir)
  await until(() => failed.mock.calls.length > 0)
  expect(failed.mock.calls[0]?.[0].message).toContain('deleted')
})

test('with `handleSignals`, many restarts during a job cost it no attempt', async () => {
  const code = `
    import { defineQueue, handleSignals, open } from 'troupe'
    const troupe = await open({ dataDir: ${JSON.stringify(dataDir)} })
    handleSignals(troupe, { timeout: '1s' })
    const jobs = troupe.queue(defineQueue('jobs'))
    await jobs.send(1, { deduplicate: { id: 'one', window: '1h' }, timeout: '3m' })
    jobs.work(({ attempt }) => new Promise(() => console.log('attempt', attempt)))`
  for (let start = 0; start < 5; start++) {
    const program = new OsProcess(process.execPath, ['--input-type=module', '-e', code])
    await program.says('attempt')
    expect((await program.end('SIGTERM')).stdout).toBe('attempt 1\n')
  }
})

test('a node says once where it keeps its data, or that it keeps none', async () => {
  const write = vi.spyOn(process.stderr, 'write').mockReturnValue(true)
  onTestFinished(() => write.mockRestore())
  for (const options of [{ dataDir }, { dataDir }, {}, { dataDir, logLevel: 'warn' }])
    await (await open({ logLevel: 'info', ...options })).close()
  expect(write.mock.calls.map(([line]) => String(line)).filter((line) => line.startsWith('troupe:'))).toEqual([
    `troupe: this node keeps its data in ${dataDir}\n`,
    expect.stringContaining('keeps no data on disk'),
  ])
})
