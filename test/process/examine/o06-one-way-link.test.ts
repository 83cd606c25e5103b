import { setTimeout as sleep } from 'node:timers/promises'
import type { Cut } from '../switchboard.ts'
import { countLeaders, LOGS_ELECTIONS, mostChanges } from './elections.ts'
import { byLeadership, scenario, writeEverywhere } from './stage.ts'

const FAULT_MS = 60_000

scenario('O6', 'a leader that can send but not receive is replaced, and causes no endless elections', async (stage) => {
  const cluster = await stage.cluster({ size: 5, hasBoard: true, environmentOf: () => LOGS_ELECTIONS })
  const client = await cluster.client()
  const load = stage.load(client, { workers: 4 })
  const [leader = ''] = await byLeadership(cluster)
  const before = countLeaders(cluster)
  cluster.board.cut(cluster.names.filter((name) => name !== leader).map((name): Cut => [name, leader]))
  // Twice the election timeout, and the election itself.
  stage.measure('cutToWritesMs', await writeEverywhere(client, 'one way'), 3000)
  await sleep(FAULT_MS)
  stage.measure('leaders', mostChanges(before, countLeaders(cluster)), 5)
  cluster.board.mend()
  await cluster.healthy()
  await stage.finish(load, client)
})
