import {
  closeSync,
  mkdtempSync,
  openSync,
  readdirSync,
  readFileSync,
  readSync,
  rmSync,
  statSync,
  writeFileSync,
  writeSync,
} from 'node:fs'
import { connect, createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { basename, join } from 'node:path'
import { afterEach, beforeEach, describe, expect, test } from 'vitest'
import { defineMap, open } from '../../src/entry/index.ts'
import { endAll, freePorts, main, OsProcess, troupe } from './os-process.ts'

let directory: string
let address: string
beforeEach(async () => {
  directory = mkdtempSync(join(tmpdir(), 'troupe-refusal-'))
  address = `127.0.0.1:${(await freePorts(1))[0]}`
})
afterEach(async () => {
  await endAll()
  rmSync(directory, { recursive: true, force: true })
})

const SECRET = 'a secret of this cluster, 32 bytes and more'
const OTHER_SECRET = 'another secret, that is of the same length'

function startNode(words: readonly string[] = [], environment: Record<string, string> = {}): Promise<OsProcess> {
  return startAt(address, 'n1', words, environment)
}

async function startAt(
  listen: string,
  name: string,
  words: readonly string[],
  environment: Record<string, string> = {},
): Promise<OsProcess> {
  const place = ['--node', name, '--listen', listen, '--data-dir', join(directory, name), ...words]
  const node = new OsProcess(process.execPath, [main, 'start', ...place], environment)
  await node.says('listens on')
  return node
}

const get = ['map', 'get', 'm', 'k', '--timeout', '5s']
const set = ['map', 'set', 'm', 'k', 'v', '--timeout', '5s']

describe('refused clients', () => {
  test('a client with a wrong or missing secret is refused, and neither side prints the secret', async () => {
    const guarded = await startNode([], { TROUPE_SECRET: SECRET })
    expect(await troupe([...set, '--connect', address], { TROUPE_SECRET: SECRET })).toMatchObject({ code: 0 })
    const wrong = [{ TROUPE_SECRET: OTHER_SECRET }, {}]
    for (const refused of await Promise.all(wrong.map((secret) => troupe([...get, '--connect', address], secret)))) {
      expect(refused).toMatchObject({ code: 1, stdout: '' })
      expect(refused.stderr).toContain('UNAUTHENTICATED')
      expect(refused.stderr).not.toContain('secret of this cluster')
    }
    expect(guarded.stdout + guarded.stderr).not.toContain(SECRET)
    await guarded.end('SIGTERM')
    await startNode()
    expect((await troupe([...get, '--connect', address], { TROUPE_SECRET: SECRET })).stderr).toContain(
      'UNAUTHENTICATED',
    )
  })

  test('a client with another cluster name is refused', async () => {
    await startNode(['--cluster', 'ours'])
    const refused = await troupe([...get, '--connect', address], { TROUPE_CLUSTER: 'theirs' })
    expect(refused).toMatchObject({ code: 1, stdout: '' })
    expect(refused.stderr).toContain('WRONG_CLUSTER')
  })

  test('one of three nodes refuses calls with NO_QUORUM when it runs without the others, before and after the cluster has formed', async () => {
    const others = (await freePorts(2)).map((port) => `127.0.0.1:${port}`)
    const join3 = ['--join', [address, ...others].join(',')]
    const codes = async (): Promise<unknown[]> => {
      await using client = await open({ connect: [address] })
      const [map, timeout] = [client.map(defineMap('m')), 5000]
      const calls = [map.get('k', { timeout }), map.set('k', 1, { timeout })]
      return (await Promise.allSettled<unknown>(calls)).map((end) => end.status === 'rejected' && end.reason.code)
    }
    const refused = ['NO_QUORUM', 'NO_QUORUM']
    const first = await startNode(join3)
    expect(await codes()).toEqual(refused)
    const nodes = await Promise.all(others.map((other, at) => startAt(other, `n${at + 2}`, join3)))
    const formed = await troupe(['map', 'set', 'm', 'k', 'v', '--timeout', '20s', '--connect', address])
    expect(formed).toMatchObject({ code: 0 })
    await Promise.all([first, ...nodes].map((node) => node.end('SIGKILL')))
    await startNode(join3)
    expect(await codes()).toEqual(refused)
  })

  test('a client gets UNREACHABLE when no node listens at its address', async () => {
    const lonely = await troupe([...get, '--connect', address, '--json'])
    expect(lonely.code).toBe(1)
    expect(JSON.parse(lonely.stderr)).toMatchObject({
      error: { code: 'UNREACHABLE', details: { addresses: [address] } },
    })
  })
})

describe('refused starts of a node', () => {
  const start = (words: readonly string[]): ReturnType<typeof troupe> =>
    troupe(['start', '--listen', address, ...words])

  test('a node does not start on a port that is in use', async () => {
    const [host, port] = address.split(':')
    const holder = createServer().listen(Number(port), host)
    const refused = await start(['--data-dir', join(directory, 'n1')])
    holder.close()
    expect(refused).toMatchObject({ code: 1, stdout: '' })
    expect(refused.stderr).toContain('ADDRESS_IN_USE')
    expect(refused.stderr).toContain(address)
  })

  test('a node does not start in a data directory that another process uses', async () => {
    await startNode()
    const refused = await troupe(['start', '--listen', '127.0.0.1:0', '--data-dir', join(directory, 'n1')])
    expect(refused).toMatchObject({ code: 1, stdout: '' })
    expect(refused.stderr).toContain('DIRECTORY_IN_USE')
  })

  test.runIf(process.platform === 'linux')(
    'a node starts in the directory of a killed one whose parent has not waited for it',
    async () => {
      const words = [main, 'start', '--node', 'n1', '--listen', address, '--data-dir', join(directory, 'n1')]
      const parent = new OsProcess('sh', ['-c', '"$@" & exec sleep 600', 'sh', process.execPath, ...words])
      await parent.says('its data is in')
      const pid = Number(/pid (\d+)/.exec(parent.stdout)?.[1])
      process.kill(pid, 'SIGKILL')
      await expect
        .poll(() => readFileSync(`/proc/${pid}/status`, 'utf8'), { timeout: 60_000 })
        .toMatch(/zombie.*Threads:\s+1\n/s)
      expect((await startNode()).stdout).toContain('listens on')
    },
  )

  test('a node does not start when its data directory cannot be created', async () => {
    writeFileSync(join(directory, 'file'), '')
    const refused = await start(['--data-dir', join(directory, 'file', 'n1')])
    expect(refused).toMatchObject({ code: 1, stdout: '' })
    expect(refused.stderr).toContain('DIRECTORY_UNUSABLE')
    expect(refused.stderr).toContain(join(directory, 'file'))
  })

  test('a node does not start with the data of another cluster', async () => {
    const node = await startNode(['--cluster', 'ours'])
    await node.end('SIGTERM')
    const refused = await start(['--cluster', 'theirs', '--data-dir', join(directory, 'n1')])
    expect(refused).toMatchObject({ code: 1, stdout: '' })
    expect(refused.stderr).toContain('WRONG_CLUSTER')
  })

  test('a node does not start with an invalid option, and writes nothing', async () => {
    const wrong: readonly (readonly [readonly string[], string])[] = [
      [['--listen', 'here'], 'ADDRESS_INVALID'],
      [['--listen', '0.0.0.0:7400'], 'INSECURE'],
      [['--shards', '0'], 'INVALID_ARGUMENT'],
      [['--durability', 'some'], 'INVALID_ARGUMENT'],
      [['--join', '127.0.0.1:1,127.0.0.1:1'], 'INVALID_ARGUMENT'],
    ]
    const refuse = async ([words, code]: (typeof wrong)[number]): Promise<void> => {
      const refused = await start(['--data-dir', join(directory, 'never'), ...words])
      expect(refused).toMatchObject({ code: 2, stdout: '' })
      expect(refused.stderr).toContain(code)
    }
    await Promise.all(wrong.map(refuse))
    expect((await troupe(['start'], { TROUPE_DATADIR: 'x' })).stderr).toContain("did you mean 'TROUPE_DATA_DIR'")
    expect(readdirSync(directory)).toEqual([])
  })

  test('a node does not start on a damaged log: it exits with code 74, names file and offset, and changes nothing', async () => {
    const node = await startNode()
    for (let at = 0; at < 3; at++) await troupe(['map', 'set', 'm', `k${at}`, 'x'.repeat(2_000), '--connect', address])
    await node.end('SIGKILL')
    const log = largestFile(join(directory, 'n1'))
    const at = damage(log)
    const before = readFileSync(log)
    const refused = await start(['--node', 'n1', '--data-dir', join(directory, 'n1')])
    expect(refused).toMatchObject({ code: 74, stdout: '' })
    expect(refused.stderr).toContain('DATA_DAMAGED')
    expect(refused.stderr).toContain(`${basename(log)} is damaged at byte`)
    expect(at).toBeGreaterThan(0)
    expect(readFileSync(log).equals(before)).toBe(true)
  })
})

describe('invalid data on the port', () => {
  test('a node closes a connection that brings invalid data, and continues to work', async () => {
    const node = await startNode()
    const [host = '', port] = address.split(':')
    const attack = (bytes: Uint8Array): Promise<void> =>
      new Promise((resolve) => {
        const socket = connect(Number(port), host)
        socket.on('error', () => undefined)
        socket.on('close', () => resolve())
        socket.setTimeout(10_000, () => socket.destroy(new Error('the node keeps a connection with invalid data open')))
        socket.end(bytes)
      })
    const huge = new Uint8Array(64)
    new DataView(huge.buffer).setUint32(0, 0xffff_ffff, true)
    const noise = Array.from({ length: 200 }, (_, at) => crypto.getRandomValues(new Uint8Array(1 + ((at * 37) % 5000))))
    const http = new TextEncoder().encode('GET / HTTP/1.1\r\nHost: localhost\r\n\r\n')
    await Promise.all([huge, http, new Uint8Array(100_000), ...noise].map(attack))
    expect(await troupe([...set, '--connect', address])).toMatchObject({ code: 0 })
    expect(await troupe([...get, '--connect', address])).toMatchObject({ code: 0, stdout: 'v\n' })
    expect(await node.end('SIGTERM')).toMatchObject({ code: 0, stderr: '' })
  })
})

function largestFile(folder: string): string {
  const files = readdirSync(folder, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map((entry) => join(entry.parentPath, entry.name))
  const [largest = ''] = files.sort((a, b) => statSync(b).size - statSync(a).size)
  return largest
}

/** Flips a bit in the middle of the first long run of `x`, and returns its offset. */
function damage(path: string): number {
  const at = readFileSync(path).indexOf('x'.repeat(1_000)) + 500
  const file = openSync(path, 'r+')
  const byte = new Uint8Array(1)
  readSync(file, byte, 0, 1, at)
  writeSync(file, new Uint8Array([(byte[0] ?? 0) ^ 1]), 0, 1, at)
  closeSync(file)
  return at
}
