import { expect } from 'vitest'
import { until } from '../os-process.ts'
import { byLeadership, scenario, writeEverywhere } from '../stage.ts'
import { Faults } from './faults.ts'

scenario(
  'broken-disk',
  'a leader whose disk fails stops at once and syncs nothing again, and the others go on',
  async (stage) => {
    const faults = new Faults(stage)
    const cluster = await stage.cluster({ environmentOf: (name) => faults.environmentOf(name) })
    const client = await cluster.client()
    const load = stage.load(client)
    const [leader = ''] = await byLeadership(cluster)

    faults.set(leader, { isBroken: true })
    await until(() => faults.failedSyncs(leader) > 0)
    const failedAt = performance.now()
    const { code, stderr } = await cluster.process(leader).ended
    stage.measure('failureToExitMs', performance.now() - failedAt, 1000)
    expect({ code, failedSyncs: faults.failedSyncs(leader) }).toEqual({ code: 74, failedSyncs: 1 })
    expect(stderr).toContain('DISK_FAILED')
    await writeEverywhere(client, 'without the leader')

    faults.set(leader, {})
    await cluster.startNode(leader)
    await cluster.healthy()
    await stage.finish(load, client)
  },
)
