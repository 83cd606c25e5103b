import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'vitest'
import { defineMap } from '../../../src/api/data/map/map.ts'
import { defineQueue } from '../../../src/api/message/queue.ts'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import { Application } from '../application.ts'
import { troupe, until } from '../os-process.ts'
import { byLeadership, scenario } from '../stage.ts'
import { Faults } from './faults.ts'

const HOUR_MS = 3_600_000
const TTL_MS = 10_000
const KEYS = Array.from({ length: 32 }, (_, at) => `key-${at}`)

/** Ends a program whose keys have a lease, and returns how long they remain. */
async function timeToExpire(client: Troupe, owner: Application, map: string): Promise<number> {
  await owner.end('SIGKILL')
  const endedAt = performance.now()
  await sleep(TTL_MS / 2)
  const found = await Promise.all(KEYS.map((key) => client.map(defineMap(map)).get(key)))
  expect(found.filter((entry) => entry !== undefined)).toHaveLength(KEYS.length)
  await until(async () => {
    for await (const _ of client.map(defineMap(map)).scan()) return false
    return true
  })
  return performance.now() - endedAt
}

/** Sends messages with a `ttl`. Returns a function that tells how many of them have expired. */
async function sendExpiring(client: Troupe, name: string): Promise<() => Promise<number>> {
  const queue = client.queue(defineQueue<string>(name))
  await Promise.all(KEYS.map((key) => queue.send(key, { key, ttl: TTL_MS })))
  return async () => (await queue.stats()).dead
}

/** Returns how long messages that were sent after `sentAt` take to expire. None may expire early. */
async function timeToDie(countExpired: () => Promise<number>, sentAt: number): Promise<number> {
  await until(async () => (await countExpired()) > 0)
  expect(performance.now() - sentAt).toBeGreaterThan(0.9 * TTL_MS)
  await until(async () => (await countExpired()) === KEYS.length)
  return performance.now() - sentAt
}

scenario(
  'clock-steps',
  'leases, their keys, and messages with a `ttl` last as long as they should while the clock of a leader jumps by an hour',
  async (stage) => {
    const faults = new Faults(stage)
    const cluster = await stage.cluster({ environmentOf: (name) => faults.environmentOf(name) })
    const client = await cluster.client()
    const other = await cluster.client()
    const load = stage.load(client, { workers: 4 })
    const [leader = ''] = await byLeadership(cluster)
    const locks = await Promise.all(KEYS.map((key) => client.lock(key, { ttl: TTL_MS })))

    for (const [step, clockMs] of Object.entries({ ahead: HOUR_MS, behind: -HOUR_MS, right: 0 })) {
      const owner = new Application({
        role: 'attach',
        addresses: cluster.addresses,
        map: { name: step },
        count: 32,
        ttl: TTL_MS,
      })
      await owner.hasSaid('attached')
      const sentAt = performance.now()
      const countExpired = await sendExpiring(client, step)
      faults.set(leader, { clockMs })
      const [keysMs, messagesMs] = await Promise.all([
        timeToExpire(client, owner, step),
        timeToDie(countExpired, sentAt),
      ])
      stage.measure(`${step}ExpiryMs`, keysMs, TTL_MS + 5000)
      stage.measure(`${step}MessageExpiryMs`, messagesMs, TTL_MS + 5000)
      if (step === 'ahead') {
        const { stdout } = await troupe(['doctor', '--connect', cluster.addresses.join()])
        expect(stdout).toMatch(new RegExp(`CLOCK_SKEW[\\s\\S]*the clock of ${leader}`))
      }
      for (const key of KEYS) await expect(other.lock(key, { wait: false })).rejects.toMatchObject({ code: 'LOCKED' })
    }
    // The clock jumps to and fro, many times a second.
    for (let at = 0; at < 200; at++) {
      faults.set(leader, { clockMs: at % 2 === 0 ? HOUR_MS : -HOUR_MS })
      await sleep(25)
    }
    faults.set(leader, {})
    expect(locks.filter(({ signal }) => signal.aborted)).toEqual([])
    await stage.finish(load, client)
  },
)
