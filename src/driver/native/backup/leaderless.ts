/** Copies the maps that no shard has: Paxos registers and eventually consistent maps. */

import { ByteReader, ByteWriter, malformed } from '../../../base/bytes.ts'
import { isTroupeError } from '../../../base/error.ts'
import { readItems, writeItems } from '../../../wire/eventual.ts'
import type { CallOptions, EventualEntry } from '../../contract.ts'
import type { NativeEventualMaps } from '../eventual.ts'
import type { NativeRegisters } from '../registers.ts'
import type { BackupBlock, BackupEntries } from './format.ts'

/** The kinds of entries. Backups contain these numbers. */
const KIND = { register: 1, eventual: 2 } as const
/** About how many bytes a block has. */
const BLOCK_BYTES: number = 512 * 1024
const ALL = { from: '', until: '' }

/** The facets whose maps are copied. */
export interface LeaderlessMaps {
  readonly eventualMaps: NativeEventualMaps
  readonly registers: NativeRegisters
}

/** Yields all entries, each as it is when it is read. */
export async function* leaderlessBlocks(maps: LeaderlessMaps, options: CallOptions): AsyncGenerator<BackupBlock> {
  const writer = new ByteWriter()
  let part = 0
  const take = (): BackupBlock => {
    const entries = writer.copy()
    writer.length = 0
    return { type: 'entries', part: part++, entries }
  }
  for await (const { map, key, value } of maps.registers.all(ALL, { ...options, limit: Number.POSITIVE_INFINITY })) {
    writeHead(writer, KIND.register, { map, key })
    writer.blob(value)
    if (writer.length >= BLOCK_BYTES) yield take()
  }
  for (const { name } of await maps.eventualMaps.list(options)) {
    for await (const { key, items } of allEntries(maps.eventualMaps, name, options)) {
      writeHead(writer, KIND.eventual, { map: name, key })
      writeItems(writer, items)
      if (writer.length >= BLOCK_BYTES) yield take()
    }
  }
  if (writer.length > 0) yield take()
}

/**
 * Writes the entries of a block. Keys that exist stay as they are, so a block can be loaded again. Returns `mayExist` for
 * the next block.
 *
 * @param mayExist whether an interrupted restoration may have got this far; false after the first key that was new
 */
export async function loadEntries(
  { eventualMaps, registers }: LeaderlessMaps,
  { entries }: BackupEntries,
  mayExist: boolean,
  options: CallOptions,
): Promise<boolean> {
  const reader = new ByteReader(entries)
  let isKnown = mayExist
  while (reader.remaining > 0) {
    const kind = reader.u8()
    const [map, key] = [reader.text(), reader.text()]
    if (kind === KIND.register) {
      await registers.set(map, key, reader.blob(), { ...options, ifRevision: 0n }).catch((error: unknown) => {
        if (!isTroupeError(error, 'CONFLICT')) throw error
      })
    } else if (kind === KIND.eventual) {
      isKnown = await eventualMaps.load(map, { key, items: readItems(reader) }, isKnown, options)
    } else throw malformed(`an entry has the unknown kind ${kind}`)
  }
  return isKnown
}

function allEntries(maps: NativeEventualMaps, map: string, options: CallOptions): AsyncIterable<EventualEntry> {
  return maps.scan(map, ALL, { ...options, isNewest: false, isContested: false, limit: Number.POSITIVE_INFINITY })
}

function writeHead(writer: ByteWriter, kind: number, { map, key }: { map: string; key: string }): void {
  writer.u8(kind)
  writer.text(map)
  writer.text(key)
}
