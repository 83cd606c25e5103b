import { randomBytes } from 'node:crypto'
import { rmSync } from 'node:fs'
import { expect, test } from 'vitest'
import { defineMap } from '../../src/api/data/map/map.ts'
import { sizeOf } from '../campaign.ts'
import { until } from './os-process.ts'
import { staged } from './stage.ts'

/** The leader has a snapshot to send only after 128 MiB of log. */
const MEGABYTES = sizeOf('catch-up', 300)
const MEGABYTE = 1024 * 1024
const VALUES_IN_MEGABYTE = 16
/** The share of the data after which the connections are cut. The snapshot has at least half of the data. */
const CUT_AT = 0.45
/** The share of the data that may be sent twice. A transfer that began again would send `CUT_AT` twice. */
const MOST_REPEATED = 0.2
const TIMEOUT_MS = 600_000

const blobs = defineMap<Uint8Array>('blobs')

test(
  'an emptied follower whose connections break halfway through a snapshot resumes the transfer, and the leader needs little memory for it',
  { timeout: 3_600_000 },
  staged(async (stage) => {
    const cluster = await stage.cluster({ hasBoard: true, environmentOf: () => ({ TROUPE_SHARDS: '1' }) })
    const client = await cluster.client()
    const value = new Uint8Array(randomBytes(MEGABYTE / VALUES_IN_MEGABYTE))
    for (let megabyte = 0; megabyte < MEGABYTES; megabyte++) {
      const keys = Array.from({ length: VALUES_IN_MEGABYTE }, (_, at) => `${megabyte}-${at}`)
      await Promise.all(keys.map((key) => client.map(blobs).set(key, value, { timeout: 60_000 })))
    }
    const leader = (await cluster.healthy()).groups.find(({ shard }) => shard === 0)?.leader ?? ''
    const follower = cluster.names.find((name) => name !== leader) ?? ''
    await cluster.process(follower).end('SIGKILL')
    rmSync(cluster.directoryOf(follower), { recursive: true })
    await client.cluster.replaceNode(follower)

    const { board } = cluster
    const [bytesBefore, memoryBefore] = [board.receivedBy(follower), cluster.process(leader).memoryMb]
    const receivedMb = (): number => (board.receivedBy(follower) - bytesBefore) / MEGABYTE
    let mostMemory = memoryBefore
    const watch = setInterval(() => {
      mostMemory = Math.max(mostMemory, cluster.process(leader).memoryMb)
    }, 20)
    stage.afterwards(() => clearInterval(watch))
    await cluster.startNode(follower)
    await until(() => receivedMb() > CUT_AT * MEGABYTES, TIMEOUT_MS)
    board.isolate(follower)
    stage.measure('cutAtMb', receivedMb())
    expect(receivedMb()).toBeLessThan(0.6 * MEGABYTES)
    await until(async () => {
      const status = await cluster.statusOf(leader)
      return status?.members.find(({ node }) => node === follower)?.state === 'down'
    })
    board.hangUp(follower)
    board.mend()

    const committed = (await cluster.statusOf(leader))?.groups.find(({ shard }) => shard === 0)?.commitIndex
    await until(async () => {
      const group = (await cluster.statusOf(follower))?.groups.find(({ shard }) => shard === 0)
      return group !== undefined && group.move === undefined && group.appliedIndex >= (committed ?? Number.NaN)
    }, TIMEOUT_MS)
    stage.measure('receivedMb', receivedMb(), (1 + MOST_REPEATED) * MEGABYTES)
    stage.measure('leaderGrowthMb', mostMemory - memoryBefore, 100)
    expect(receivedMb()).toBeGreaterThanOrEqual(MEGABYTES)

    await client.cluster.transferLeadership({ shard: 0, to: follower })
    let intact = 0
    for await (const entry of client.map(blobs).scan()) if (Buffer.compare(entry.value, value) === 0) intact++
    expect(intact).toBe(MEGABYTES * VALUES_IN_MEGABYTE)
  }),
)
