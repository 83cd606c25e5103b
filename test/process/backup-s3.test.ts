import { randomBytes } from 'node:crypto'
import { existsSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import type { ServerResponse } from 'node:http'
import { join } from 'node:path'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import type { Troupe } from '../../src/entry/index.ts'
import { HAS_S3, type S3Server, startS3 } from '../s3.ts'
import {
  backupOf,
  failsWith,
  LONG_TIMEOUT,
  newKey,
  nextBackup,
  opened,
  scratch,
  startNode,
  things,
} from './automatic-backup.ts'
import { endAll, freePorts, main, OsProcess, troupe, until } from './os-process.ts'

let s3: S3Server

function refuse(response: ServerResponse, status: number, code: string): void {
  response.writeHead(status, { connection: 'close' }).end(`<Error><Code>${code}</Code></Error>`)
}

async function fill(client: Troupe, megabytes: number): Promise<void> {
  for (let at = 0; at < megabytes; at++)
    await client.map(things).set(`large-${at}`, randomBytes(1_000_000), LONG_TIMEOUT)
}

describe.skipIf(!HAS_S3)('backups in S3', () => {
  beforeEach(async () => {
    s3 = await startS3()
  })
  afterEach(async () => {
    await endAll()
    await s3.close()
  })

  test('each lasting fault of the target has its code, keeps the last good backup, and ends by itself', async () => {
    const { client } = await startNode(`${s3.address('faults')}&every=1s&maxBackups=1`, s3.environment)
    const faults: readonly (readonly [string, RegExp, (response: ServerResponse) => unknown])[] = [
      ['FULL', /^PUT/, (response) => refuse(response, 507, 'XMinioStorageFull')],
      ['FORBIDDEN', /^PUT/, (response) => refuse(response, 403, 'AccessDenied')],
      ['FORBIDDEN', /list-type/, (response) => refuse(response, 400, 'AccessDenied')],
      ['DATA_DAMAGED', /^PUT/, (response) => response.end()],
    ]
    for (const [code, requests, answer] of faults) {
      await nextBackup(client)
      expect((await backupOf(client)).failure).toBeUndefined()
      s3.intercept = ({ method, url }, response) => {
        if (!requests.test(`${method} ${url}`)) return false
        answer(response)
        return true
      }
      await failsWith(client, code)
      await client.map(things).set('key', code, LONG_TIMEOUT)
      expect(s3.names('faults')).toContain((await backupOf(client)).last?.name)
      s3.intercept = undefined
    }
  })

  test('a new cluster does not take a refused login or a missing bucket for an empty target', async () => {
    const backup = `${s3.address('login')}&restore=automatic`
    const refused = await startNode(backup, { ...s3.environment, AWS_SECRET_ACCESS_KEY: 'a-wrong-password' })
    await failsWith(refused.client, 'UNAUTHENTICATED')
    expect(await backupOf(refused.client)).toMatchObject({ isRestoring: true })
    expect((await refused.node.end('SIGTERM')).stderr).not.toContain('a-wrong-password')
    await failsWith((await startNode(backup.replace('backups', 'absent'), s3.environment)).client, 'NOT_FOUND')
  })

  test('an upload that a kill cuts off is no backup, and the next backup removes its parts', async () => {
    const key = await newKey()
    const start = (dataDir: string) =>
      startNode(`${s3.address('cut')}&every=2s&key=${key}`, { ...s3.environment, TROUPE_DATA_DIR: dataDir })
    const dataDir = scratch()
    const first = await start(dataDir)
    let [stalled, aborted] = ['', '']
    s3.intercept = ({ method, url = '' }) => {
      const [name = ''] = /[^/]+\.age/.exec(url) ?? []
      if (method === 'DELETE' && url.includes('uploadId')) aborted = name
      if (url.includes('partNumber=2')) stalled ||= name
      return method === 'PUT' && name !== '' && name === stalled
    }
    await fill(first.client, 18)
    await until(() => stalled !== '')
    await first.node.end()
    const second = await start(dataDir)
    const name = await nextBackup(second.client)
    expect((await second.node.end('SIGTERM')).stderr).toContain('was cut off')
    expect(aborted).toBe(stalled)
    expect(s3.names('cut')).not.toContain(stalled)
    for (const address of [s3.address('cut'), s3.address(`cut/${name}`)]) {
      // The command must not end during the pause before it repeats a download.
      let downloads = 0
      s3.intercept = ({ headers }, response) =>
        headers.range !== undefined && ++downloads === 2 && response.destroy().destroyed
      const { stdout } = await troupe(['restore', address, '--key', key, '--dry-run', '--json'], s3.environment)
      expect(JSON.parse(stdout).bytes).toBeGreaterThan(18_000_000)
    }
  })

  test('another replica restores if one is killed during its replay, whose files go at its next start', async () => {
    const [backup, folder] = [`${s3.address('replay')}&restore=automatic`, s3.folder('replay')]
    const old = await startNode(backup, s3.environment)
    await until(async () => (await backupOf(old.client)).last !== undefined)
    await old.client.map(things).set('key', 'only in a piece', LONG_TIMEOUT)
    const has = (name: string) => name.endsWith('.piece') && readFileSync(join(folder, name)).includes('only in a')
    await until(() => readdirSync(folder, { recursive: true, encoding: 'utf8' }).some(has))
    await old.node.end()

    const [disks, connect] = [scratch(), (await freePorts(3)).map((port) => `127.0.0.1:${port}`)]
    const start = (at: number): OsProcess => {
      const own = ['--node', `n${at}`, '--listen', connect[at] ?? '', '--data-dir', join(disks, `${at}`)]
      const words = [main, 'start', ...own, '--join', connect.join(), '--backup', backup]
      return new OsProcess(process.execPath, words, s3.environment)
    }
    let stalled = 0
    s3.intercept = ({ url = '' }) => url.includes('.piece') && ++stalled > 0
    const [restoring] = [0, 1, 2].map(start)
    await until(() => stalled > 0 && existsSync(join(disks, '0', 'replay')))
    await restoring?.end()
    s3.intercept = undefined
    const client = await opened({ connect: connect.slice(1) })
    expect((await client.map(things).get('key', LONG_TIMEOUT))?.value).toBe('only in a piece')
    start(0)
    await until(() => !existsSync(join(disks, '0', 'replay')))
  })

  test('the shop returns after the loss of all disks, although the restoring replica is killed', async () => {
    const [disks, ports] = [scratch(), await freePorts(6)]
    const connect = ports.slice(0, 3).map((port) => `127.0.0.1:${port}`)
    const settings = {
      ...s3.environment,
      TROUPE_BACKUP: `${s3.address('shop')}&every=3s&maxBackups=2&restore=automatic&key=${await newKey()}`,
      TROUPE_JOIN: connect.join(),
      SESSION_SECRET: 'a secret that is only for testing the shop',
    }
    const startAll = (): OsProcess[] =>
      connect.map((address, at) => {
        const own = { TROUPE_NODE: `n${at}`, TROUPE_LISTEN: address, TROUPE_DATA_DIR: join(disks, `${at}`) }
        return new OsProcess(process.execPath, ['examples/shop/server.mjs'], {
          ...settings,
          ...own,
          PORT: `${ports[3 + at]}`,
        })
      })
    const api = `http://127.0.0.1:${ports[5]}/api`
    const old = startAll()
    await Promise.all(old.map((replica) => replica.says('serves')))
    const visit = await fetch(`${api}/shop`)
    const headers = { cookie: visit.headers.get('set-cookie')?.split(';')[0] ?? '', 'content-type': 'application/json' }
    const { products } = (await visit.json()) as { products: { sku: string }[] }
    await fetch(`${api}/cart`, { method: 'PUT', headers, body: JSON.stringify({ sku: products[0]?.sku, quantity: 7 }) })
    const client = await opened({ connect })
    await fill(client, 9)
    await nextBackup(client)
    await Promise.all(old.map((replica) => replica.end()))
    rmSync(disks, { recursive: true })
    const history = s3.names('shop')

    // Without pieces, the first reading checks the backup, and the second loads it.
    for (const name of readdirSync(s3.folder('shop')))
      if (name.endsWith('.changes')) rmSync(join(s3.folder('shop'), name), { recursive: true })
    let readings = 0
    s3.intercept = (request) => request.headers.range?.startsWith(`bytes=${2 ** 23}-`) === true && ++readings === 2
    const [restoring, ...others] = startAll()
    await until(() => readings >= 2)
    expect(others.map(({ stdout }) => stdout)).toEqual(['', ''])
    const early = client.map(things).get('large-8', LONG_TIMEOUT)
    await restoring?.end()
    await Promise.all(others.map((replica) => replica.says('serves')))
    expect(await early).toBeDefined()
    expect(await (await fetch(`${api}/shop`, { headers })).text()).toContain('"quantity":7')
    // The last backup from before the loss stays.
    await until(() => s3.names('shop').length === 3 && s3.names('shop')[0] === history.at(-1))
    expect((await backupOf(client)).failure).toBeUndefined()
  })
})
