/** Reads the archives in test/fixture, which released versions have written, and sums up what they contain. */

import { createHash } from 'node:crypto'
import { mkdirSync, readFileSync, truncateSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { brotliDecompressSync } from 'node:zlib'
import { RELEASES } from '../../scripts/released/releases.mjs'
import { required } from '../../src/base/assert.ts'
import { defineMap, defineQueue, defineTopic, type Troupe } from '../../src/entry/index.ts'
import { EMPTY } from '../../src/native/engine/cluster/group/recovered-log.ts'
import { replay } from '../../src/native/engine/cluster/recovery/replay.ts'
import { readData, readOwner } from '../../src/native/engine/cluster/rescue/repair-directory.ts'
import { lastPositionOf } from '../../src/native/engine/cluster/rescue/stored-data.ts'
import { allRanges } from '../../src/native/format/sharding/ranges.ts'
import { shardsByGroup } from '../../src/native/format/sharding/shard-map.ts'
import { withIdleDirectory } from '../../src/platform/disk/idle-directory.ts'
import { root } from './os-process.ts'

export type Version = keyof typeof RELEASES

/**
 * Unpacks an archive: one line of JSON with the name, stored bytes and size of each file, followed by the stored bytes.
 * The rest of a file is zeros.
 */
export function unpackInto(directory: string, version: Version, archive: string): void {
  const bytes = brotliDecompressSync(readFileSync(join(root, 'test/fixture', RELEASES[version], `${archive}.br`)))
  let at = bytes.indexOf('\n') + 1
  const files: [name: string, kept: number, size: number][] = JSON.parse(bytes.toString('utf8', 0, at))
  for (const [name, kept, size] of files) {
    const file = join(directory, name)
    mkdirSync(dirname(file), { recursive: true })
    writeFileSync(file, bytes.subarray(at, at + kept))
    truncateSync(file, size)
    at += kept
  }
}

/** Replays the snapshots and the log of a stopped node, and returns a digest of the whole state of its shards. */
export function stateDigestOf(path: string): Promise<string> {
  return withIdleDirectory(path, async (directory) => {
    const shardMap = required(readOwner(directory.disk).manifest.shardMap, 'the shards')
    const data = await readData(directory)
    const digests = Array.from(shardsByGroup(shardMap), ([group, shards]) => {
      const snapshot = data.snapshots.newest(group)
      const steps = replay({
        shards,
        limits: { hasInterval: allRanges(shardMap.ranges).some((range) => range.group === group) },
        snapshot,
        start: (data.log.recovered.get(group) ?? EMPTY).start.index,
        end: lastPositionOf(data, group).index,
        entries: (range) => data.log.entries(group, range),
      })
      let step = steps.next()
      while (!step.done) step = steps.next()
      snapshot?.close()
      return step.value.digest()
    })
    return digestOf(digests)
  })
}

/** Returns a digest of all that a program reads from the map `users`. */
export async function usersDigestOf(troupe: Pick<Troupe, 'map'>): Promise<string> {
  const entries = await Array.fromAsync(troupe.map(defineMap('users')).scan({ timeout: 50_000 }))
  // The token of a lock differs between engines.
  return digestOf(entries.filter(({ key }) => key !== 'fenced').map(({ key, value }) => [key, value]))
}

/** Returns a digest of the small messages of `mails`, the dead letters of `broken`, and the 200 records of `orders`. */
export async function messagesDigestOf(troupe: Pick<Troupe, 'queue' | 'topic'>, partitions = 4): Promise<string> {
  const mails = troupe.queue(defineQueue<{ n: unknown }>('mails'))
  const messages = [
    ...(await Array.fromAsync(mails.peek({ limit: 100 }))).filter(({ key }) => key?.startsWith('customer')),
    ...(await Array.fromAsync(mails.peek({ state: 'delayed' }))),
    ...(await Array.fromAsync(troupe.queue(defineQueue('broken')).deadLetters())),
  ]
  const records = []
  for await (const batch of troupe.topic(defineTopic('orders', { partitions })).subscribe({ from: 'earliest' })) {
    records.push(...batch.records)
    if (records.length >= 200) break
  }
  // Only the items of one key have an order.
  const byKey = (items: readonly { readonly key?: string | undefined; readonly value?: unknown }[]): unknown[] =>
    items.map(({ key = '', value }) => ({ key, value })).sort((a, b) => Number(a.key > b.key) - Number(a.key < b.key))
  return digestOf([byKey(messages), byKey(records)])
}

function digestOf(value: unknown): string {
  function typed(this: Record<string, unknown>, key: string, plain: unknown): unknown {
    const given = this[key]
    if (given instanceof Set) return { set: [...given] }
    if (given instanceof Date) return { date: given.getTime() }
    return typeof given === 'bigint' ? { bigint: `${given}` } : plain
  }
  return createHash('sha256').update(JSON.stringify(value, typed)).digest('hex').slice(0, 16)
}

/** All archives have the same users and messages. Version 0.5.0 has computed these digests. */
export const PINNED = { users: 'e39539cd087f2061', messages: '574652e83634592b' } as const
