/** Runs the program of the guide "Erase a customer" on three real nodes, and searches their files. */

import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join, relative } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { defineMap } from '../../src/entry/index.ts'
import { blocks } from '../guide/blocks.ts'
import { ERASED } from '../guide/pages/operate.ts'
import { ProcessCluster } from './cluster.ts'
import { endAll, OsProcess, root, troupe } from './os-process.ts'

const TIMEOUT_MS = 300_000
const [GONE, KEPT] = ['acme', 'globex'] as const

/** Puts the name of each customer into every kind of data, in keys as well as in values. */
const FILL = `
  import { open } from 'troupe'
  const troupe = await open({ entities: [board], workflows: [onboarding] })
  const queue = troupe.queue(deliveries)
  const worker = queue.work(({ value }) => {
    if (value.endsWith('fails')) throw new Error(value)
    return value
  })
  for (const customer of ['${GONE}', '${KEPT}']) {
    const key = { key: customer }
    for (let n = 0; n < 20; n++) {
      await troupe.map(profiles).set(customer + '/' + n, 'profile of ' + customer)
      await troupe.topic(activity).publish('click of ' + customer, key)
      await troupe.entity(board, customer + '/' + (n % 4)).add('card of ' + customer)
    }
    await queue.request('job of ' + customer, key)
    await queue.request(customer + ' fails', key).catch(() => {})
    await queue.send('late job of ' + customer, { ...key, delay: '1h' })
    await queue.send(customer.repeat(500_000), { ...key, delay: '1h' })
    const labels = { customer }
    await troupe.workflow(onboarding).start(customer + ' waits', { labels })
    await (await troupe.workflow(onboarding).start(customer + ' ends', { labels })).result()
  }
  while ((await Array.fromAsync(queue.history())).length < 4);
  await worker.drain()
  await troupe.cluster.vacuum()
  await troupe.map(profiles).set('${GONE}/last', 'only in the log')`

/** Stands for the guide's ten minutes: waits until the feed has sent the 21 deletions. */
const AWAIT_FEED = `
  let deletions = 0
  for await (const { records } of troupe.topic(profileChanges).subscribe({ from: 'earliest' })) {
    deletions += records.filter(({ headers }) => headers['troupe-change'] === 'delete').length
    if (deletions === 21) break
  }`

afterAll(endAll)

/** Names the files that have this text, each with its surroundings. */
function search(directory: string, text: string): readonly string[] {
  const files = readdirSync(directory, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile())
  return files.flatMap(({ parentPath, name }) => {
    const bytes = readFileSync(join(parentPath, name))
    const at = bytes.indexOf(text)
    const around = JSON.stringify(bytes.toString('latin1', Math.max(0, at - 80), at + 40))
    return at === -1 ? [] : `${relative(directory, join(parentPath, name))}: ${around}`
  })
}

async function run(name: string, code: readonly string[], environment: Record<string, string>): Promise<void> {
  const folder = join(root, 'temp', 'erasure')
  mkdirSync(folder, { recursive: true })
  const file = join(folder, `${name}.mts`)
  writeFileSync(file, [ERASED, ...code, 'await troupe.close()'].join('\n'))
  const ended = await new OsProcess(process.execPath, [file], environment).ended
  if (ended.code !== 0) throw new Error(ended.stderr)
}

test(
  "after the guide's erasure, neither the data directories nor a new backup have a byte of the customer",
  async () => {
    const cluster = await ProcessCluster.start()
    try {
      const environment = { TROUPE_CONNECT: cluster.addresses.join(',') }
      await run('fill', [FILL], environment)
      for (const node of cluster.names) expect(search(cluster.directoryOf(node), GONE)).not.toEqual([])

      const [erase = '', ...later] = blocks('docs/guide/operate/erase.md', 'ts')
      await run('erase', [erase, AWAIT_FEED, ...later], environment)
      const backups = join(cluster.directory, 'backups')
      mkdirSync(backups)
      expect(await troupe(['backup', join(backups, 'new')], environment)).toMatchObject({ code: 0 })
      expect(search(cluster.directory, GONE)).toEqual([])
      for (const directory of [backups, ...cluster.names.map((node) => cluster.directoryOf(node))]) {
        for (const kind of ['profile', 'click', 'card', 'job', 'late job'])
          expect(search(directory, `${kind} of ${KEPT}`)).not.toEqual([])
      }
    } finally {
      await cluster.close()
    }
  },
  TIMEOUT_MS,
)

test(
  'a vacuum fails with the name of a node that is away, and succeeds once the node has caught up',
  async () => {
    const cluster = await ProcessCluster.start()
    try {
      const client = await cluster.client(cluster.addresses.slice(0, 2))
      const profiles = client.map(defineMap<string>('profiles'))
      await profiles.set(`${GONE}/1`, 'profile', { ack: 'all' })
      await cluster.process('n3').end('SIGKILL')
      await profiles.clear({ prefix: `${GONE}/`, timeout: TIMEOUT_MS })
      await expect(client.cluster.vacuum({ timeout: '3s' })).rejects.toThrow('n3 did not answer')
      expect(search(cluster.directoryOf('n3'), GONE)).not.toEqual([])
      await Promise.all([client.cluster.vacuum(), cluster.startNode('n3')])
      expect(search(cluster.directory, GONE)).toEqual([])
    } finally {
      await cluster.close()
    }
  },
  TIMEOUT_MS,
)
