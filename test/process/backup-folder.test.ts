import { execFileSync, spawnSync } from 'node:child_process'
import {
  existsSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from 'node:fs'
import { join } from 'node:path'
import { afterEach, expect, test } from 'vitest'
import { defineMap, defineQueue, open } from '../../src/entry/index.ts'
import {
  backupOf,
  failsWith,
  LONG_TIMEOUT,
  newKey,
  nextBackup,
  opened,
  ownersOf,
  scratch,
  startNode,
  things,
} from './automatic-backup.ts'
import { endAll, freePorts, troupe, until } from './os-process.ts'

afterEach(endAll)

const HAS_AGE = spawnSync('age', ['--version']).status === 0
const eventual = defineMap('notes', { consistency: 'eventual', merge: 'last-writer-wins' })

function backupsIn(folder: string): string[] {
  return readdirSync(folder)
    .filter((name) => /\.backup(\.age)?$/.test(name))
    .sort()
}

/** Runs a cluster until two of its backups have a key, and returns the path of the newest backup. */
async function leaveBackups(folder: string, parameters = ''): Promise<string> {
  const old = await open({ backup: `${folder}?every=1s&${parameters}` })
  await old.map(things).set('key', 'a private value', LONG_TIMEOUT)
  await nextBackup(old)
  await nextBackup(old)
  await old.close()
  return join(folder, backupsIn(folder).at(-1) ?? '')
}

test('doctor and the metrics tell the age of the last good backup', async () => {
  const folder = join(scratch(), 'not/there')
  const { client, connect, http } = await startNode(folder)
  await until(async () => (await backupOf(client)).last !== undefined)
  expect(backupsIn(folder).map((name) => statSync(join(folder, name)).mode & 0o777)).toEqual([0o600])
  expect((await troupe(['doctor'], connect)).stdout).toMatch(/last good backup: \d+ \w+ old/)
  const headers = { authorization: `Bearer ${(await troupe(['token'], connect)).stdout.trim()}` }
  const metrics = async (): Promise<string> => (await fetch(`${http}/metrics`, { headers })).text()
  await expect.poll(metrics).toMatch(/^troupe_backup_age_seconds\S* \d{1,3}\.\d/m)
  expect(await metrics()).toMatch(/^troupe_backup_interval_seconds\S* 3600$/m)
})

test('the age in the metrics grows after the target has lost all backups', async () => {
  const folder = scratch()
  const { client, connect, http } = await startNode(`${folder}?every=1s`)
  const headers = { authorization: `Bearer ${(await troupe(['token'], connect)).stdout.trim()}` }
  const age = async (): Promise<number> =>
    Number(/^troupe_backup_age_seconds\S* (.+)/m.exec(await (await fetch(`${http}/metrics`, { headers })).text())?.[1])
  await expect.poll(age).toBeGreaterThan(0)
  const stranger = '00000001-20270101T000000Z-00000000.backup'
  writeFileSync(join(folder, stranger), '')
  await until(async () => {
    for (const name of readdirSync(folder))
      if (name !== stranger) rmSync(join(folder, name), { force: true, recursive: true, maxRetries: 5 })
    return (await backupOf(client)).last === undefined
  })
  const before = await age()
  await until(async () => (await age()) > before + 1)
})

test.skipIf(!HAS_AGE)(
  'age opens an encrypted backup, and troupe restore opens one that age has encrypted',
  async () => {
    const [folder, files] = [scratch(), scratch()]
    const [key, clear, again] = [join(files, 'key'), join(files, 'clear'), join(files, 'again')]
    execFileSync('age-keygen', ['-o', key], { stdio: 'ignore' })
    const recipient = execFileSync('age-keygen', ['-y', key], { encoding: 'utf8' }).trim()
    const newest = await leaveBackups(folder, `recipient=${recipient}`)
    expect(readFileSync(newest).includes('a private value')).toBe(false)
    execFileSync('age', ['-d', '-i', key, '-o', clear, newest])
    expect(readFileSync(clear).includes('a private value')).toBe(true)
    execFileSync('age', ['-r', recipient, '-o', again, clear])
    // A busy machine also prints the progress.
    const quiet = { code: 0, stderr: expect.not.stringContaining('troupe:') }
    for (const words of [[clear], [again, '--key', key], [`${folder}?key=${key}`]])
      expect(await troupe(['restore', '--dry-run', ...words])).toMatchObject(quiet)
    expect((await troupe(['restore', '--dry-run', newest])).stderr).toMatch(/UNAUTHENTICATED.*is encrypted/s)
    // The last byte belongs to the cipher's tag, so only the cipher can notice its change.
    const sealed = readFileSync(again)
    writeFileSync(again, sealed.with(-1, (sealed.at(-1) ?? 0) ^ 1))
    expect((await troupe(['restore', '--dry-run', again, '--key', key])).stderr).toContain('DATA_DAMAGED')
  },
)

test('with a wrong key, a new cluster serves no kind of data and changes no backup', async () => {
  const [folder, key, other] = [scratch(), await newKey(), await newKey()]
  await leaveBackups(folder, `key=${key}`)
  const before = readdirSync(folder)
  const backup = `${folder}?every=1s&maxBackups=1&restore=automatic&key=${other}`
  const dataDir = scratch()
  await expect(open({ backup, dataDir })).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
  const { client, connect, http } = await startNode(backup)
  await failsWith(client, 'UNAUTHENTICATED')
  const soon = { timeout: 1000 }
  const calls = await Promise.allSettled([
    client.map(things).get('key', soon),
    client.map(things).get('key', { ...soon, read: 'local' }),
    client.map(eventual).set('key', 'new', soon),
    client.map(defineMap('registers', { consensus: 'paxos' })).get('key', soon),
    client.map(defineMap('ranged', { sharding: 'range' })).set('key', 'new', soon),
    client.queue(defineQueue('jobs')).send('job', soon),
  ])
  expect(calls.filter(({ status }) => status === 'fulfilled')).toEqual([])
  const ready = await fetch(`${http}/ready`)
  expect([ready.status, await ready.json()]).toMatchObject([
    503,
    { state: 'unavailable', reason: expect.stringContaining('RESTORING') },
  ])
  expect((await client.cluster.status()).accepts).toMatchObject({ strong: 'none', eventual: false })
  expect((await client.health()).isReady).toBe(false)
  expect((await troupe(['doctor'], connect)).stdout).toMatch(/ERROR RESTORING.*another\s+key/s)
  expect(readdirSync(folder)).toEqual(before)

  // A file of keys has the new one first, and the former ones after it.
  writeFileSync(other, readFileSync(key), { flag: 'a' })
  const restored = await opened({ backup, dataDir })
  expect((await restored.map(things).get('key'))?.value).toBe('a private value')
})

test('an invalid key fails the start before it writes, and the error does not quote the key', async () => {
  const [key, dataDir] = [await newKey(), join(scratch(), 'data')]
  writeFileSync(key, readFileSync(key, 'utf8').slice(0, -3))
  for (const parameter of [`key=${key}`, `key=${key}.absent`, 'recipient=age1wrong'])
    await expect(open({ dataDir, backup: `${scratch()}?${parameter}` })).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: expect.not.stringMatching(/AGE-SECRET/i),
    })
  expect(existsSync(dataDir)).toBe(false)
})

test('a new cluster stops at an encrypted backup that is cut off, and goes on after its deletion', async () => {
  const [folder, key] = [scratch(), await newKey()]
  const written = await leaveBackups(folder, `key=${key}`)
  // With this year in its name, no piece leads past it.
  const newest = written.replace(/-\d{4}(\d{4}T)/, '-2999$1')
  renameSync(written, newest)
  truncateSync(newest, statSync(newest).size - 20)
  const { client, connect } = await startNode(`${folder}?restore=automatic&key=${key}`)
  await failsWith(client, 'DATA_DAMAGED')
  expect((await troupe(['doctor'], connect)).stdout).toMatch(/DATA_DAMAGED.*delete\s+the\s+damaged/s)
  rmSync(newest)
  expect((await client.map(things).get('key', LONG_TIMEOUT))?.value).toBe('a private value')
})

test('an empty cluster stays out of a history until troupe restore has loaded it', async () => {
  const folder = scratch()
  await leaveBackups(folder)
  const before = readdirSync(folder)
  const { client, connect } = await startNode(`${folder}?every=1s&maxBackups=1`)
  await failsWith(client, 'WRONG_CLUSTER')
  expect((await troupe(['doctor'], connect)).stdout).toMatch(/ERROR BACKUP_FAILED.*WRONG_CLUSTER/s)
  expect(readdirSync(folder)).toEqual(before)
  expect((await troupe(['restore', folder], connect)).code).toBe(0)
  await nextBackup(client)
  expect(backupsIn(folder).filter((name) => before.includes(name))).toEqual(
    before.filter((name) => name.endsWith('.backup')).slice(-1),
  )
})

test('troupe restore goes back to a time for good, shows what a target covers, and refuses a time that is unclear', async () => {
  const folder = scratch()
  const old = await opened({ backup: folder })
  await until(async () => (await backupOf(old)).last !== undefined)
  const shipped = async (value: string): Promise<void> => {
    await old.map(things).set('key', value, LONG_TIMEOUT)
    const has = (name: string) => name.endsWith('.piece') && readFileSync(join(folder, name)).includes(value)
    await until(() => readdirSync(folder, { recursive: true, encoding: 'utf8' }).some(has))
  }
  await shipped('a good value')
  const time = new Date().toISOString()
  await shipped('a mistake')
  await old.close()
  const { stdout } = await troupe(['restore', folder, '--dry-run'])
  expect(stdout).toMatch(/^covered 20\S+ to 20\S+$/m)
  for (const wrong of [time.slice(0, -1), '2099-01-01T00:00Z', '2020-01-01T00:00Z']) {
    const refused = await troupe(['restore', folder, '--until', wrong, '--dry-run'])
    expect([refused.code === 0, refused.stderr]).toEqual([false, expect.stringMatching(/must .*covers\s+20/s)])
  }
  // Without this file, the new cluster must wait until the old one's lease has expired.
  rmSync(join(folder, readdirSync(folder).find((name) => name.endsWith('.ended')) ?? 'missing'))
  const { node, client, connect } = await startNode(folder)
  expect((await troupe(['restore', folder, '--until', time], connect)).code).toBe(0)
  expect((await client.map(things).get('key', LONG_TIMEOUT))?.value).toBe('a good value')
  await node.end()
  const next = await opened({ backup: `${folder}?restore=automatic` })
  expect((await next.map(things).get('key', LONG_TIMEOUT))?.value).toBe('a good value')
}, 600_000)

test('a cluster with data serves although its new target is unusable', async () => {
  const dataDir = scratch()
  const first = await open({ dataDir })
  await first.map(eventual).set('key', 'kept', LONG_TIMEOUT)
  await first.close()
  const second = await opened({ dataDir, backup: `${await newKey()}/below-a-file?restore=automatic` })
  expect((await second.map(eventual).get('key'))?.value).toBe('kept')
  await failsWith(second, 'DIRECTORY_UNUSABLE')
})

test('early calls of all kinds wait for the restoration, and a later start needs no majority', async () => {
  const backup = `${scratch()}?every=1s&restore=automatic`
  const [registers, ranged] = [
    defineMap('registers', { consensus: 'paxos' }),
    defineMap('ranged', { sharding: 'range' }),
  ]
  const jobs = defineQueue('jobs')
  const old = await open({ backup })
  for (const map of [old.map(eventual), old.map(registers), old.map(ranged)]) await map.set('key', 'old', LONG_TIMEOUT)
  await old.queue(jobs).send('job')
  await nextBackup(old)
  await old.close()

  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  const [own, ...others] = addresses.map((listen) => ({ backup, listen, join: addresses, dataDir: scratch() }))
  const early = await open(own)
  const reads = [early.map(eventual), early.map(registers), early.map(ranged)].map((map) =>
    map.get('key', LONG_TIMEOUT),
  )
  const handled = new Promise((resolve) => early.queue(jobs).work(resolve))
  await expect.poll(async () => (await early.health()).reasons[0]).toMatch(/^NO_QUORUM.*start the other nodes/)
  const rest = await Promise.all(others.map((options) => open(options)))
  expect((await Promise.all(reads)).map((entry) => entry?.value)).toEqual(['old', 'old', 'old'])
  await handled
  await Promise.all([early, ...rest].map((each) => each.close()))

  const alone = await opened(own)
  expect((await alone.map(eventual).get('key', LONG_TIMEOUT))?.value).toBe('old')
})

test('beside a living owner, only a cluster with restore=copy starts, and it changes nothing in the target', async () => {
  const folder = scratch()
  await leaveBackups(folder)
  const owner = await opened({ backup: `${folder}?restore=automatic` })
  // A restored cluster makes a backup at once.
  await until(async () => (await backupOf(owner)).last?.tookMs !== undefined)
  const before = backupsIn(folder)
  const refusal = { code: 'WRONG_CLUSTER', message: expect.stringContaining('restore=copy') }
  await expect(open({ backup: `${folder}?restore=automatic` })).rejects.toMatchObject(refusal)
  const staging = await open({ backup: `${folder}?every=1s&maxBackups=1&restore=copy` })
  expect((await staging.map(things).get('key'))?.value).toBe('a private value')
  await staging.close()
  expect([backupsIn(folder), (await backupOf(owner)).failure]).toEqual([before, undefined])
  expect(ownersOf(folder)).toHaveLength(1)
  await owner.close()
  await expect.poll(() => ownersOf(folder)).toEqual([])
})
