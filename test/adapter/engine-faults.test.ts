/**
 * The short form of `engine-kills.test.ts`, for the engines that start within seconds. It only prints the duplicates and
 * the time until work continues, because a busy machine changes both.
 */

import { afterAll, test } from 'vitest'
import { endAll } from '../process/os-process.ts'
import { type Plan, runCampaign } from './engine-campaign.ts'
import { ENGINES } from './engines.ts'
import { RedisServer } from './redis-server.ts'

const PLAN: Plan = {
  size: 2000,
  faults: ['kill', 'suspension'],
  awayMs: { kill: 200, suspension: 1000 },
  rules: { lease: 2000 },
}

const { etcd, nats, postgres, redis } = ENGINES
/** By default Redis postpones writes to its file while a sync is slow, and a kill then loses acknowledged messages. */
const syncingRedis = redis && { ...redis, start: () => RedisServer.start('--appendfsync', 'always') }

afterAll(endAll)

// One engine at a time: the senders of one would delay the calls that open the next beyond their timeout.
for (const [name, engine] of Object.entries({ etcd, nats, postgres, redis: syncingRedis })) {
  test(`${name} loses nothing acknowledged when it is killed and suspended`, async ({ expect, skip }) => {
    if (engine?.version === undefined) return skip(`${name} is not installed`)
    const verdict = await runCampaign(engine, PLAN)
    expect(verdict).toMatchObject({ missing: 0, missedFaults: 0 })
    expect(verdict.acknowledged).toBeGreaterThanOrEqual(PLAN.size)
  })
}
