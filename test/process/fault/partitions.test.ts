import { setTimeout as sleep } from 'node:timers/promises'
import { scenario, writeEverywhere } from '../stage.ts'
import type { Cut } from '../switchboard.ts'
import { countLeaders, LOGS_ELECTIONS, mostChanges } from './elections.ts'

const PHASE_MS = 60_000
const NAMES = ['n1', 'n2', 'n3', 'n4', 'n5']

/** Cuts every connection except those between these pairs. */
function allBut(pairs: readonly string[]): readonly Cut[] {
  const others = NAMES.flatMap((from) => NAMES.map((to): Cut => [from, to]))
  return others.filter(
    ([from, to]) => from !== to && !pairs.includes(`${from} ${to}`) && !pairs.includes(`${to} ${from}`),
  )
}

const PARTITIONS = {
  halves: allBut(['n1 n2', 'n3 n4', 'n4 n5', 'n3 n5']),
  ring: allBut(['n1 n2', 'n2 n3', 'n3 n4', 'n4 n5', 'n5 n1']),
  bridge: allBut(['n1 n2', 'n4 n5', 'n1 n3', 'n2 n3', 'n3 n4', 'n3 n5']),
}

scenario(
  'partitions',
  'five nodes keep working and change leaders seldom while they are split in halves, in a ring, or joined by one node',
  async (stage) => {
    const cluster = await stage.cluster({ size: 5, hasBoard: true, environmentOf: () => LOGS_ELECTIONS })
    const client = await cluster.client()
    const load = stage.load(client, { workers: 4 })
    for (const [name, cuts] of Object.entries(PARTITIONS)) {
      cluster.board.cut(cuts)
      stage.measure(`${name}ToWritesMs`, await writeEverywhere(client, name))
      const before = countLeaders(cluster)
      await sleep(PHASE_MS)
      stage.measure(`${name}Leaders`, mostChanges(before, countLeaders(cluster)), 2)
      await writeEverywhere(client, name)
      cluster.board.mend()
      await cluster.healthy()
    }
    await stage.finish(load, client)
  },
)
