import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { setTimeout as sleep } from 'node:timers/promises'
import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { type ClusterStatus, defineQueue, open } from '../../src/entry/index.ts'
import { endAll, freePorts, OsProcess, root, troupe, until } from './os-process.ts'

/** A folder within the package, so that the programs can import `troupe` by name. */
const scratch = join(root, 'temp', 'process')
let directory: string
beforeAll(() => {
  mkdirSync(scratch, { recursive: true })
  directory = mkdtempSync(join(scratch, 'embedded-'))
})
afterAll(async () => {
  await endAll()
  rmSync(directory, { recursive: true, force: true })
})

function program(name: string, source: string): string {
  const path = join(directory, `${name}.mjs`)
  writeFileSync(path, source)
  return path
}

/**
 * A user's program. It writes all the time and prints how often. A message makes it compute until the file named in the
 * message exists.
 */
const APPLICATION = `
import { existsSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { defineMap, defineQueue, handleSignals, open } from 'troupe'

const name = process.env.NAME
const visits = defineMap('visits')
const troupe = await open()
handleSignals(troupe)
await troupe.map(visits).update(name, (count = 0) => count + 1)
console.log('open', name)
troupe.queue(defineQueue('computing-' + name)).work(({ value }) => {
  console.log('computes')
  while (!existsSync(value));
  console.log('has computed')
})
for (let number = 0; ; number++) {
  await troupe.map(visits).set(name + number, number)
  console.log('wrote')
  await sleep(10)
}
`

/** The number of writes that an application has completed so far. */
function writesOf({ stdout }: OsProcess): number {
  return stdout.split('\n').filter((line) => line === 'wrote').length
}

/** Starts the same file three times; only the environment makes it a cluster. */
async function startThree(): Promise<{ readonly addresses: string[]; readonly processes: OsProcess[] }> {
  const file = program('application', APPLICATION)
  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  const processes = addresses.map((address, at) => {
    const name = `n${at + 1}`
    return new OsProcess(process.execPath, [file], {
      NAME: name,
      TROUPE_NODE: name,
      TROUPE_LISTEN: address,
      TROUPE_JOIN: addresses.join(','),
      TROUPE_DATA_DIR: join(directory, name),
      // This timeout is longer than any pause of a busy machine, and shorter than the computation that blocks a node
      // below.
      TROUPE_ELECTION_TIMEOUT: '4000',
    })
  })
  await Promise.all(processes.map((started, at) => started.says(`open n${at + 1}`)))
  return { addresses, processes }
}

test('a program of one file runs a node, a map and a queue with its worker, without another process, and ends by itself', async () => {
  const file = program(
    'single',
    `import { defineMap, defineQueue, open } from 'troupe'
const troupe = await open()
const map = troupe.map(defineMap('m'))
await map.set('k', { n: 1 })
const queue = troupe.queue(defineQueue('q'))
queue.work(({ value }, context) => context.result(value + 1))
console.log(await queue.request(1))
console.log(JSON.stringify((await map.get('k')).value))
await troupe.close()`,
  )
  expect(await new OsProcess(process.execPath, [file]).ended).toMatchObject({
    code: 0,
    stdout: '2\n{"n":1}\n',
    stderr: '',
  })
})

describe('three programs', () => {
  let three: Awaited<ReturnType<typeof startThree>>
  beforeAll(async () => {
    three = await startThree()
  })

  test('environment variables alone turn one program into a cluster of three nodes, each of which sees three nodes up', async () => {
    for (const address of three.addresses) {
      const states = async () => {
        const { code, stdout } = await troupe(['members', '--json', '--connect', address, '--timeout', '2s'])
        return code === 0 ? JSON.parse(stdout).members.map(({ state }: { state: string }) => state) : []
      }
      await expect.poll(states).toEqual(['up', 'up', 'up'])
    }
  })

  test('a handler that blocks the event loop does not make its node lose a leadership, and the other nodes continue to work', async () => {
    const [busy, ...others] = three.processes
    await using client = await open({ connect: three.addresses.slice(1) })
    // Wait until the busy node leads all shards: then no leadership is transferred during the test.
    for (const node of ['n2', 'n3']) await client.cluster.transferLeadership({ node, to: 'n1' })
    let before = await client.cluster.status()
    await until(async () => {
      before = await client.cluster.status()
      return before.groups.length > 1 && before.groups.slice(1).every(({ leader }) => leader === 'n1')
    })
    const terms = ({ groups }: ClusterStatus) => groups.map(({ group, leader, term }) => [group, leader, term])
    const over = join(directory, 'over')
    const written = others.map(writesOf)
    await client.queue(defineQueue<string>('computing-n1')).send(over)
    await busy?.says('computes')
    const until5s = performance.now() + 5_000
    const areServed = () => others.every((other, at) => writesOf(other) > (written[at] ?? 0) + 20)
    while (performance.now() < until5s || !areServed()) {
      const now = await client.cluster.status()
      expect(terms(now)).toEqual(terms(before))
      expect(now.members.map(({ state }) => state)).toEqual(['up', 'up', 'up'])
      await sleep(100)
    }
    expect(busy?.stdout).not.toContain('has computed')
    writeFileSync(over, '')
    await busy?.says('has computed')
  })
})
