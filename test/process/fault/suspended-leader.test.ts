import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'vitest'
import { byLeadership, probes, scenario, writeEverywhere } from '../stage.ts'
import { PinnedCalls } from './pinned.ts'

const PAUSE_MS = 20_000

scenario(
  'suspended-leader',
  'a leader that was suspended for 20 s answers its first read with the newest value or an error, and confirms no write of its old term',
  async (stage) => {
    const [cluster, calls] = await PinnedCalls.start(stage)
    const client = await cluster.client()
    await writeEverywhere(client, 'before')
    const load = stage.load(client)
    const [leader = ''] = await byLeadership(cluster)

    cluster.process(leader).kill('SIGSTOP')
    // Send requests that the operating system accepts for the suspended node. The node finds them first when it
    // continues.
    const reads = Array.from({ length: 32 }, (_, at) => calls.get(leader, 'probes', `probe-${at}`))
    const writes = Array.from({ length: 32 }, (_, at) => calls.set(leader, 'late', `${at}`, 'late'))
    await writeEverywhere(client, 'after')
    await sleep(PAUSE_MS)
    cluster.process(leader).kill('SIGCONT')

    const stale = (await Promise.all(reads)).filter(({ status, value }) => status === 200 && value !== 'after')
    expect(stale).toEqual([])
    const confirmed = (await Promise.all(writes)).flatMap(({ status }, at) => (status === 200 ? [`${at}`] : []))
    await cluster.healthy()
    await stage.finish(load, client)
    for (const key of confirmed)
      expect(await client.map({ ...probes, name: 'late' }).get(key)).toMatchObject({ value: 'late' })
  },
)
