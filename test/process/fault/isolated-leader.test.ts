import { expect } from 'vitest'
import { byLeadership, probes, scenario, writeEverywhere } from '../stage.ts'
import { PinnedCalls } from './pinned.ts'

const TAIL = Array.from({ length: 32 }, (_, at) => `tail-${at}`)

scenario(
  'isolated-leader',
  'a leader without its peers refuses reads and writes, and the majority goes on without it',
  async (stage) => {
    const [cluster, calls] = await PinnedCalls.start(stage, { hasBoard: true })
    const client = await cluster.client()
    await writeEverywhere(client, 'before')
    const load = stage.load(client)
    const [leader = ''] = await byLeadership(cluster)

    cluster.board.isolate(leader)
    const refused = TAIL.map((key) => calls.set(leader, 'probes', key, 'minority'))
    stage.measure('cutToWritesMs', await writeEverywhere(client, 'majority'), 3000)
    const read = await calls.get(leader, 'probes', 'probe-1')
    expect(read).toMatchObject({ error: { code: expect.stringMatching(/NO_QUORUM|TIMEOUT/) } })
    for (const answer of await Promise.all(refused))
      expect(answer).toMatchObject({ error: { code: expect.stringMatching(/NO_QUORUM|TIMEOUT|OUTCOME_UNKNOWN/) } })

    cluster.board.mend()
    await cluster.healthy()
    await stage.finish(load, client)
    for (const key of TAIL) expect(await client.map(probes).get(key)).toBeUndefined()
    expect(await calls.get(leader, 'probes', 'probe-1')).toMatchObject({ status: 200, value: 'majority' })
  },
)
