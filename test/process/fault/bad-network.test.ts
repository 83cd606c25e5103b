import { spawnSync } from 'node:child_process'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'vitest'
import { IS_ISOLATED } from '../../campaign.ts'
import type { ProcessCluster } from '../cluster.ts'
import { scenario, writeEverywhere } from '../stage.ts'

const FAULT_MS = 30_000
/** A program for the kernel's packet filter: it drops a packet if a random number is below 30 % of its range. */
const LOSS = '4,32 0 0 4294963256,37 0 1 1288490188,6 0 0 4294967295,6 0 0 2'

function tc(words: string): boolean {
  return spawnSync('tc', words.split(' ')).status === 0
}

function memoryOf(cluster: ProcessCluster): number {
  return Math.max(...cluster.names.map((name) => cluster.process(name).memoryMb))
}

scenario(
  'bad-network',
  'a cluster goes on while the network loses 30 % of all packets, and one node has 1 Mbit/s',
  async (stage) => {
    // Never change the network that other programs use.
    const canFilter = IS_ISOLATED && tc('qdisc add dev lo clsact')
    stage.needs(canFilter, 'a network of its own, and `tc` with the module `clsact`')
    const cluster = await stage.cluster()
    const client = await cluster.client()
    const load = stage.load(client, { workers: 4 })
    const port = cluster.addresses[2]?.split(':')[1]
    await writeEverywhere(client, 'before')
    const memory = memoryOf(cluster)

    const slow = [
      'qdisc add dev lo root handle 1: htb',
      'class add dev lo parent 1: classid 1:1 htb rate 1mbit',
      `filter add dev lo parent 1: protocol ip u32 match ip dport ${port} 0xffff flowid 1:1`,
    ]
    expect(slow.map(tc)).toEqual([true, true, true])
    const loss = ['filter', 'add', 'dev', 'lo', 'ingress', 'bpf', 'direct-action', 'bytecode', LOSS]
    expect(String(spawnSync('tc', loss).stderr)).toBe('')
    const written = load.acknowledgedWrites
    await sleep(FAULT_MS)
    stage.measure('writesWithLoss', load.acknowledgedWrites - written)
    expect(load.acknowledgedWrites).toBeGreaterThan(written)
    stage.measure('memoryGrowthMb', memoryOf(cluster) - memory, 100)

    tc('qdisc del dev lo clsact')
    tc('qdisc del dev lo root')
    await cluster.healthy()
    await stage.finish(load, client)
  },
)
