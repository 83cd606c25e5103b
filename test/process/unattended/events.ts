/** The six kinds of events that happen to the shop. */

import { setTimeout as sleep } from 'node:timers/promises'
import { expect } from 'vitest'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import { required } from '../../../src/base/assert.ts'
import type { SeededRandom } from '../../../src/base/random.ts'
import { troupe, until } from '../os-process.ts'
import type { Customers } from './customers.ts'
import { MOST_REPLICAS, type Platform, type Replica } from './platform.ts'

export const FEWEST_REPLICAS = 3
const COPIES = 3
const HOUR_MS = 3_600_000
/** Some faults outlast the 30 s after which a spare takes over. */
const LONGEST_FAULT_MS = 45_000
const PURCHASES_IN_FAULT = 20

export interface World {
  readonly platform: Platform
  readonly customers: Customers
  readonly random: SeededRandom
  /** A client that only reads. */
  readonly observer: Troupe
}

type Event = (world: World) => Promise<void>

/** These events may follow each other at once, and may fail no request. */
export const ORDERLY: Readonly<Record<string, Event>> = {
  async scale({ platform, random }) {
    await platform.growTo(MOST_REPLICAS)
    const count = FEWEST_REPLICAS + pick([0, 0, 0, 1, 2, 3], random)
    while (platform.replicas.length > count) await platform.discard(pick(platform.replicas, random), 'SIGTERM')
  },

  async deploy({ platform, random }) {
    const keepsDisks = random.below(2) === 0
    for (const replica of platform.replicas) {
      if (keepsDisks) {
        await platform.stop(replica, 'SIGTERM')
        await platform.start(replica.disk)
      } else {
        await platform.start()
        await platform.discard(replica, 'SIGTERM')
      }
    }
  },
}

/** Three copies outlast one fault at a time, so the cluster must be whole before each of these. */
export const FAULTS: Readonly<Record<string, Event>> = {
  async kill(world) {
    const replica = await victimOf(world)
    await world.platform.stop(replica, 'SIGKILL')
    await goOnSelling(world)
    await world.platform.start(replica.disk)
  },

  async wipe(world) {
    await world.platform.discard(await victimOf(world), 'SIGKILL')
    await world.platform.start()
  },

  async fill(world) {
    const replica = await victimOf(world)
    await world.platform.withFullDisk(replica, async () => {
      const members = async () => (await world.observer.cluster.status()).members
      await expect.poll(members).toContainEqual(expect.objectContaining({ address: replica.address, isDiskFull: true }))
      await goOnSelling(world)
      await until(() => replica.isReady)
    })
  },

  async clock(world) {
    const replica = await victimOf(world)
    world.platform.setClock(replica, pick([-HOUR_MS, HOUR_MS, 24 * HOUR_MS], world.random))
    const findings = async () => (await troupe(['doctor', '--connect', replica.address])).stdout
    await expect.poll(findings).toContain('CLOCK_SKEW')
    await goOnSelling(world)
    world.platform.setClock(replica, 0)
  },
}

/** Waits until the members are just the running replicas, and each shard has all its copies. */
export async function becomeWhole({ platform, observer }: World): Promise<void> {
  const look = async (): Promise<object> => {
    const { members, groups } = await observer.cluster.status()
    return {
      members: members.map((one) => `${one.address} ${one.isDiskFull ? 'full' : one.state}`).sort(),
      unsettled: groups.filter(({ leader, move, replicas }) => !leader || move || replicas.length < COPIES),
    }
  }
  const members = platform.replicas.map(({ address }) => `${address} up`).sort()
  await expect.poll(look, { interval: 500 }).toEqual({ members, unsettled: [] })
}

export function pick<Item>(items: readonly Item[], random: SeededRandom): Item {
  return required(items[random.below(items.length)], 'an item to choose')
}

/** Every second fault hits a leader. */
async function victimOf({ platform, observer, random }: World): Promise<Replica> {
  const { members, groups } = await observer.cluster.status()
  const { leader } = pick(groups, random)
  const { address } = members.find(({ node }) => node === leader) ?? {}
  const any = pick(platform.replicas, random)
  return pick([any, platform.replicas.find((replica) => replica.address === address) ?? any], random)
}

/** Lets a fault last for a while. The shop must still sell after that. */
async function goOnSelling({ customers: { purchases }, random }: World): Promise<void> {
  await sleep(random.below(LONGEST_FAULT_MS))
  const wanted = purchases.length + PURCHASES_IN_FAULT
  await until(() => purchases.length >= wanted)
}
