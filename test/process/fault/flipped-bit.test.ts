import { basename } from 'node:path'
import { expect } from 'vitest'
import type { ProcessCluster } from '../cluster.ts'
import { troupe, until } from '../os-process.ts'
import { byLeadership, probes, scenario, writeEverywhere } from '../stage.ts'
import { flipBit, logFiles } from './damage.ts'
import { countLeaders, eventsOf, LOGS_ELECTIONS } from './elections.ts'

const OLD = 'an old value. '.repeat(100)
/** A node names the start of the damaged part of its log, which is at most so far before the flipped bit. */
const NEAR_BYTES = 8192

/** Returns a function that lists what a node has logged about a group from now on. */
function follow(cluster: ProcessCluster, node: string, id: number): () => readonly string[] {
  const known = eventsOf(cluster, node).length
  return () =>
    eventsOf(cluster, node)
      .slice(known)
      .flatMap(({ group, message }) => (group === id ? [message] : []))
}

scenario(
  'flipped-bit',
  'a follower with a flipped bit in its log names file and offset, neither leads nor elects a node that lacks the entry, and gets the entry from its peers',
  async (stage) => {
    const cluster = await stage.cluster({ environmentOf: () => LOGS_ELECTIONS })
    const client = await cluster.client()
    const load = stage.load(client)
    const [leader = '', behind = '', follower = ''] = await byLeadership(cluster)
    const where = await troupe(['where', 'old', '--map', 'probes', '--json', '--connect', cluster.addressOf(leader)])
    const { group, shard } = JSON.parse(where.stdout)

    // Only two nodes get the entry. Then one of them stops, and the other loses it.
    await cluster.process(behind).end('SIGTERM')
    await client.map(probes).set('old', OLD)
    await writeEverywhere(client, 'later')
    await Promise.all([leader, follower].map((node) => cluster.process(node).end('SIGKILL')))
    const { file, offset } = flipBit(logFiles(cluster.directoryOf(follower)), OLD)
    const [ofFollower, ofBehind] = [follow(cluster, follower, group), follow(cluster, behind, group)]
    await Promise.all([follower, behind].map((node) => cluster.startNode(node)))

    const report = new RegExp(`${basename(file)} is damaged at byte (\\d+): .*group ${group} has lost the entries`)
    await until(() => report.test(cluster.process(follower).stderr), 30_000)
    const named = Number(report.exec(cluster.process(follower).stderr)?.[1])
    expect(named).toBeLessThanOrEqual(offset)
    expect(named).toBeGreaterThan(offset - NEAR_BYTES)

    // The two nodes are a majority, but a leader from among them would not have the entry.
    await until(() => ofBehind().some((message) => message.includes('candidate')))
    const read = client.map(probes).get('old', { timeout: 4000 })
    await expect(read).rejects.toMatchObject({ code: expect.stringMatching(/NO_QUORUM|TIMEOUT/) })
    expect([...ofFollower(), ...ofBehind()].filter((message) => /^voted|role leader/.test(message))).toEqual([])

    const startedAt = performance.now()
    await cluster.startNode(leader)
    await until(() => ofFollower().some((message) => message.includes('have repaired the data')))
    await cluster.healthy()
    stage.measure('peerToHealthyMs', performance.now() - startedAt)
    await client.cluster.transferLeadership({ shard, to: follower })
    expect(await client.map(probes).get('old')).toMatchObject({ value: OLD })
    await stage.finish(load, client)
    countLeaders(cluster)

    // The repair is on the disk.
    await cluster.process(follower).end('SIGTERM')
    await cluster.startNode(follower)
    await cluster.healthy()
    expect(cluster.process(follower).stderr).not.toContain('has lost the entries')
  },
)
