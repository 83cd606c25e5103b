import { basename } from 'node:path'
import { expect } from 'vitest'
import { until } from '../os-process.ts'
import { flipBit, logFiles } from './damage.ts'
import { byLeadership, probes, scenario, writeEverywhere } from './stage.ts'

const OLD = 'an old value. '.repeat(100)

scenario(
  'O12',
  'a follower with a flipped bit in its log names the place, and gets the entry from its peers',
  async (stage) => {
    const cluster = await stage.cluster()
    const client = await cluster.client()
    await client.map(probes).set('old', OLD)
    const load = stage.load(client)
    await writeEverywhere(client, 'later')
    const follower = (await byLeadership(cluster)).at(-1) ?? ''
    await cluster.process(follower).end('SIGTERM')
    const { file } = flipBit(logFiles(cluster.directoryOf(follower)), OLD)

    const startedAt = performance.now()
    await cluster.startNode(follower)
    await until(() => cluster.process(follower).stderr.includes(basename(file)))
    await cluster.healthy()
    stage.measure('startToHealthyMs', performance.now() - startedAt)
    await stage.finish(load, client)

    // Only this node and one other are left, so each read needs what it has repaired.
    const gone = cluster.names.find((name) => name !== follower) ?? ''
    await cluster.process(gone).end('SIGKILL')
    expect(await client.map(probes).get('old', { timeout: 60_000 })).toMatchObject({ value: OLD })
    await cluster.process(follower).end('SIGTERM')
    await cluster.startNode(follower)
  },
)
