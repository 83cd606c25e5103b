/** Commands that wait say what for, and what would end the wait. */

import { execFileSync } from 'node:child_process'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { ProcessCluster } from './cluster.ts'
import { endAll, main, OsProcess, until } from './os-process.ts'

let cluster: ProcessCluster
beforeAll(async () => {
  cluster = await ProcessCluster.start()
})
afterAll(async () => {
  await endAll()
  await cluster.close()
})

function start(line: string): OsProcess {
  return new OsProcess(process.execPath, [main, ...line.split(' '), '--connect', cluster.addresses.join()])
}

test('a command that waits for a lock names its holder, and one that waits for a message names its queue', async () => {
  const holder = start('lock nightly')
  await holder.says('holding')
  const waiter = start('lock nightly')
  const worker = new OsProcess(process.execPath, [main, ...'queue work jobs -- true'.split(' ')], {
    TROUPE_CONNECT: cluster.addresses.join(),
  })
  await expect
    .poll(() => waiter.stderr)
    .toMatch(new RegExp(`waits for .*pid ${holder.pid}.* to release the lock nightly. Ctrl-C`))
  await expect.poll(() => worker.stderr).toContain('troupe queue work waits for a message in jobs')
  expect(holder.stderr).not.toContain('release')
})

test('a command that waits for its standard input says so', async () => {
  const piped = `sleep 600 | "${process.execPath}" "${main}" import map users --connect ${cluster.addresses.join()}`
  const shell = new OsProcess('sh', ['-c', piped], {}, { terminal: true })
  await expect.poll(() => shell.stderr, { timeout: 30_000 }).toContain('waits for its standard input')
})

test('a command that waits for a backup names that, and not the cluster', async () => {
  const pipe = `${cluster.directory}/pipe`
  execFileSync('mkfifo', [pipe])
  const restore = start(`restore ${pipe}`)
  await expect.poll(() => restore.stderr, { timeout: 30_000 }).toContain('waits for the backup')
})

test('without a majority, commands name the nodes that must start', async () => {
  for (const name of ['n2', 'n3']) await cluster.process(name).end()
  // A leader that has not noticed its loss yet would refuse `leave` at once.
  await until(async () => (await cluster.statusOf('n1'))?.groups.every(({ leader }) => leader !== 'n1') === true)
  const lines = ['map set users ann 1 --timeout 10m', 'leave n3', `backup ${cluster.directory}/copy --timeout 10m`]
  for (const command of lines.map(start))
    await expect
      .poll(() => command.stderr, { timeout: 30_000 })
      .toMatch(/waits for the cluster: NO_QUORUM.*start n2, n3/)
})
