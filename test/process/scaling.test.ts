/** Nodes with automatic roles on real sockets and disks. `test/simulation/scaling.test.ts` has the rules. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { defineMap } from '../../src/api/data/map/map.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { open } from '../../src/platform/open.ts'
import { freePorts, until } from './os-process.ts'

const USERS = defineMap<number>('users')
const KEYS = Array.from({ length: 50 }, (_, at) => `user-${at}`)
const LONG_TIMEOUT = { timeout: 60_000 }

async function platform() {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-scaling-'))
  const free = (await freePorts(8)).map((port) => `127.0.0.1:${port}`)
  const running = new Map<Troupe, string>()
  onTestFinished(async () => {
    await Promise.all([...running.keys()].map((troupe) => troupe.close()))
    rmSync(directory, { recursive: true })
  })
  return {
    /** Starts a replica at a new address. It knows only that of one other replica. */
    start: async (disk: string, node = disk) => {
      const listen = free.pop() ?? ''
      const [known = listen] = running.values()
      const place = { node, listen, join: [known], dataDir: join(directory, disk) }
      const shared = {
        roles: 'automatic',
        founders: 1,
        shards: 4,
        waitForCluster: 60_000,
        logLevel: 'error',
      } as const
      const troupe = await open({ ...place, ...shared })
      running.set(troupe, listen)
      return troupe
    },
    stop: async (troupe: Troupe) => {
      running.delete(troupe)
      await troupe.drain(LONG_TIMEOUT)
    },
    /** Waits until each replica reaches exactly these members, and no data moves. */
    rest: (names: string) =>
      until(async () => {
        const all = await Promise.all([...running.keys()].map((troupe) => troupe.cluster.status()))
        return all.every(
          ({ members, groups }) =>
            members.map(({ node, state }) => (state === 'up' ? node : '?')).join('') === names &&
            groups.every(({ move, replicas }) => move === undefined && replicas.length >= 3),
        )
      }, LONG_TIMEOUT.timeout),
  }
}

test('a cluster keeps its data while each replica gets another address and name, and while it shrinks to a new one', async () => {
  const { start, stop, rest } = await platform()
  const first = await start('a')
  await first.map(USERS).setMany(
    KEYS.map((key) => [key, 1]),
    LONG_TIMEOUT,
  )
  const before = { a: first, b: await start('b'), c: await start('c') }
  await rest('abc')
  const moved: Troupe[] = []
  for (const [disk, troupe] of Object.entries(before).reverse()) {
    await stop(troupe)
    moved.push(await start(disk, `renamed-${disk}`))
    await rest('abc')
  }
  const last = await start('d')
  await rest('abcd')
  for (const troupe of moved) await stop(troupe)
  expect(await last.map(USERS).getMany(KEYS, LONG_TIMEOUT)).toMatchObject(KEYS.map(() => ({ value: 1 })))
  expect(await last.map(USERS).set('alone', 2, LONG_TIMEOUT)).toMatchObject({ receipt: { copies: 1 } })
}, 240_000)
