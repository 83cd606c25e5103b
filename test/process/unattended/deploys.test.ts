/**
 * The campaign `platform`: the platform obeys only readiness, and kills after five seconds. It gives each replica an empty
 * disk, and during the deploys a quarter of a core.
 */

import { createHash } from 'node:crypto'
import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { defineMap, type MapDefinition } from '../../../src/api/data/map/map.ts'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import { SeededRandom } from '../../../src/base/random.ts'
import { open } from '../../../src/platform/open.ts'
import { sizeOf } from '../../campaign.ts'
import { HAS_S3, startS3 } from '../../s3.ts'
import { type Stage, staged } from '../stage.ts'
import { audit, auditPayments, fillShelves } from './audit.ts'
import { Customers } from './customers.ts'
import { Platform, type Replica, type Rules } from './platform.ts'

const MEGABYTES = sizeOf('platform', 0)
const STOPPED_MEGABYTES = 50
const CUSTOMERS = 2
const PHOTOS = defineMap<Uint8Array>('photos')
const PHOTO_BYTES = 100_000
/** Each kind of map has 100 keys for each megabyte: 100,000 at the default size. */
const KEYS_OF_MEGABYTE = 100
const MAPS = [
  defineMap<string>('hashed'),
  defineMap<string>('ranged', { sharding: 'range' }),
  defineMap<string>('registers', { consensus: 'paxos' }),
  defineMap<string>('eventual', { consistency: 'eventual', merge: 'last-writer-wins' }),
] as MapDefinition<string, string>[]
const SLOW = { timeout: 120_000 }
const SETTINGS = { SESSION_SECRET: 'a secret that is only for testing the shop', TROUPE_ROLES: 'automatic' }
const RULES = { mountsDisks: false, killsAfterMs: 5000 }

const grow = (platform: Platform, count: number) => platform.growTo(platform.replicas.length + count)
const discard = (platform: Platform, replicas: readonly Replica[]) =>
  Promise.all(replicas.map((replica) => platform.discard(replica, 'SIGTERM')))

/** Starts one new replica at a time, and stops one of these when it is ready. */
async function replace(platform: Platform, outdated: readonly Replica[]): Promise<void> {
  for (const replica of outdated) {
    await platform.start()
    await discard(platform, [replica])
  }
}

const EVENTS: Readonly<Record<string, (platform: Platform) => Promise<unknown>>> = {
  async blueGreen(platform) {
    const blue = platform.replicas
    await grow(platform, blue.length)
    await discard(platform, blue)
  },
  rolling: (platform) => replace(platform, platform.replicas),
  async rollback(platform) {
    await replace(platform, platform.replicas.slice(0, 1))
    await replace(platform, platform.replicas.slice(-1))
  },
  async crashingRelease(platform) {
    for (const lifeMs of [0, 1000, 4000]) {
      const replica = await platform.launch()
      await sleep(lifeMs)
      await platform.discard(replica, 'SIGKILL')
    }
    // One replica of the release lives until it has replaced an old one.
    await replace(platform, platform.replicas.slice(0, 1))
    for (const replica of platform.replicas.slice(-1)) await platform.discard(replica, 'SIGKILL')
    await platform.start()
  },
  async sevenToThree(platform) {
    await platform.growTo(7)
    await discard(platform, platform.replicas.slice(0, 4))
  },
  async threeToOneToThree(platform) {
    await discard(platform, platform.replicas.slice(1))
    await platform.growTo(3)
  },
}

/** Connects a client only for one task, because a deploy may replace all nodes that it knows. */
async function withClient({ replicas }: Platform, task: (client: Troupe) => Promise<unknown>): Promise<void> {
  const client = await open({ connect: replicas.map(({ address }) => address) })
  try {
    await task(client)
  } finally {
    await client.close()
  }
}

function photoOf(key: string): Uint8Array {
  return createHash('shake128', { outputLength: PHOTO_BYTES }).update(key).digest()
}

function batchesOf(megabytes: number): readonly (readonly string[])[] {
  return Array.from({ length: megabytes }, (_, batch) => Array.from({ length: 10 }, (_one, at) => `${batch}.${at}`))
}

function* smallBatchesOf(megabytes: number): Generator<readonly string[]> {
  for (let batch = 0; batch < megabytes; batch++)
    yield Array.from({ length: KEYS_OF_MEGABYTE }, (_, at) => `${batch}.${at}`)
}

async function openShop(stage: Stage, megabytes: number, more: Record<string, string>, rules: Rules) {
  const platform = await Platform.on(stage, { ...SETTINGS, ...more }, rules)
  await platform.growTo(3)
  await withClient(platform, async (client) => {
    await fillShelves(client)
    for (const keys of batchesOf(megabytes))
      await client.map(PHOTOS).setMany(
        keys.map((key) => [key, photoOf(key)]),
        SLOW,
      )
    for (const keys of smallBatchesOf(megabytes))
      await Promise.all(MAPS.flatMap((map) => keys.map((key) => client.map(map).set(key, key, SLOW))))
  })
  return { platform, customers: new Customers(platform, new SeededRandom(1)) }
}

function measureStops(stage: Stage, { stops }: Platform): void {
  const times = stops.map(({ tookMs }) => tookMs).sort((one, other) => one - other)
  stage.measure('stops', stops.length)
  stage.measure('medianStopMs', times[Math.floor(times.length / 2)] ?? 0)
  stage.measure('killedStops', stops.filter(({ isKilled }) => isKilled).length)
}

async function auditAll(platform: Platform, { purchases }: Customers, megabytes: number): Promise<void> {
  await withClient(platform, async (client) => {
    await audit(client, purchases)
    for (const keys of batchesOf(megabytes)) {
      const found = await client.map(PHOTOS).getMany(keys, SLOW)
      const isIntact = (key: string, at: number) => Buffer.from(found[at]?.value ?? []).equals(photoOf(key))
      expect(keys.filter((key, at) => !isIntact(key, at))).toEqual([])
    }
    for (const keys of smallBatchesOf(megabytes)) {
      for (const map of MAPS) {
        const found = await Promise.all(keys.map((key) => client.map(map).get(key, SLOW)))
        expect(found.map((entry) => entry?.value)).toEqual(keys)
      }
    }
  })
  auditPayments(platform.history, purchases)
}

test(
  'the shop loses nothing in deploys, a rollback, a release that crashes, and scaling',
  { timeout: 4 * 3_600_000 },
  staged(async (stage) => {
    const { platform, customers } = await openShop(stage, MEGABYTES, {}, { ...RULES, cores: 0.25 })
    await customers.during(CUSTOMERS, async () => {
      for (const [name, happen] of Object.entries(EVENTS)) {
        const [begun, failed] = [performance.now(), customers.failures.length]
        platform.journal.announce(name)
        await happen(platform)
        await platform.untilReady()
        stage.measure(`${name}Ms`, performance.now() - begun)
        stage.measure(`${name}FailedRequests`, customers.failures.length - failed)
      }
    })
    measureStops(stage, platform)
    stage.measure('orders', customers.purchases.length)
    expect(customers.purchases.length).toBeGreaterThan(0)
    await auditAll(platform, customers, MEGABYTES)
  }),
)

test(
  'the shop loses nothing when all its replicas stop at once',
  { timeout: 600_000 },
  staged(async (stage) => {
    if (!HAS_S3) throw new Error('this campaign needs the S3 server that `.ci/run` installs')
    const s3 = await startS3()
    stage.afterwards(() => s3.close())
    const backup = { ...s3.environment, TROUPE_BACKUP: `${s3.address('shop')}&every=1h&restore=automatic` }
    const { platform, customers } = await openShop(stage, STOPPED_MEGABYTES, backup, RULES)
    await customers.during(CUSTOMERS, () => sleep(10_000))
    await discard(platform, platform.replicas)
    measureStops(stage, platform)
    await platform.growTo(3)
    expect(customers.purchases.length).toBeGreaterThan(0)
    await auditAll(platform, customers, STOPPED_MEGABYTES)
  }),
)
