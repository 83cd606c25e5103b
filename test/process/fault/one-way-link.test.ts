import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'vitest'
import { byLeadership, scenario, writeEverywhere } from '../stage.ts'
import type { Cut } from '../switchboard.ts'
import { countLeaders, eventsOf, highestTerms, LOGS_ELECTIONS, mostChanges } from './elections.ts'

const FAULT_MS = 60_000
const ELECTION_TIMEOUT_MS = 1000

scenario(
  'one-way-link',
  'a leader that can send but not receive steps down, and causes no endless elections',
  async (stage) => {
    const cluster = await stage.cluster({ size: 5, hasBoard: true, environmentOf: () => LOGS_ELECTIONS })
    const client = await cluster.client()
    const load = stage.load(client, { workers: 4 })
    const [leader = ''] = await byLeadership(cluster)
    const led = (await cluster.healthy()).groups.filter((group) => group.leader === leader).map(({ group }) => group)
    const before = highestTerms(cluster)
    const cutAt = Date.now()
    cluster.board.cut(cluster.names.filter((name) => name !== leader).map((name): Cut => [name, leader]))
    // Twice the election timeout, and the election itself.
    stage.measure('cutToWritesMs', await writeEverywhere(client, 'one way'), 3000)
    await sleep(FAULT_MS)
    const stepDowns = eventsOf(cluster, leader).filter(
      ({ time, message }) => time >= cutAt && message.startsWith('stepped-down'),
    )
    expect(stepDowns.map(({ group }) => group)).toEqual(expect.arrayContaining(led))
    stage.measure('cutToStepDownMs', Math.max(...stepDowns.map(({ time }) => time)) - cutAt, 2 * ELECTION_TIMEOUT_MS)
    stage.measure('newTerms', mostChanges(before, highestTerms(cluster)), 5)
    cluster.board.mend()
    await cluster.healthy()
    await stage.finish(load, client)
    countLeaders(cluster)
  },
)
