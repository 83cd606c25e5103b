import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'vitest'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import { quantile } from '../../../src/tool/cli/command/observe/measure.ts'
import { troupe } from '../os-process.ts'
import { byLeadership, probes, scenario } from '../stage.ts'
import { Faults } from './faults.ts'

/** Writes one key of each shard after the other for a while, and returns the 99th percentile of their times. */
async function slowest(client: Troupe): Promise<number> {
  const times: number[] = []
  for (const end = performance.now() + 5000; performance.now() < end;) {
    const began = performance.now()
    await client.map(probes).set(`probe-${times.length % 128}`, 'timed')
    times.push(performance.now() - began)
  }
  return quantile(
    times.sort((one, other) => one - other),
    0.99,
  )
}

scenario(
  'slow-disk',
  'a leader whose disk takes 500 ms for each sync slows writes only for seconds, and `troupe doctor` names the disk',
  async (stage) => {
    const faults = new Faults(stage)
    const cluster = await stage.cluster({ environmentOf: (name) => faults.environmentOf(name) })
    const client = await cluster.client()
    const load = stage.load(client, { workers: 2 })
    const [leader = ''] = await byLeadership(cluster)
    const usual = await slowest(client)
    stage.measure('usualP99Ms', usual)

    faults.set(leader, { syncMs: 500 })
    await sleep(25_000)
    const { stdout } = await troupe(['doctor', '--connect', cluster.addresses.join()])
    expect(stdout).toMatch(new RegExp(`SLOW_DISK[\\s\\S]*the disk of ${leader}`))
    stage.measure('p99WithSlowDiskMs', await slowest(client), 2 * usual)
    faults.set(leader, {})
    await stage.finish(load, client)
  },
)
