/** The commands that tie keys of range shards to leases: see docs/decisions/0067-range-shards-keep-no-tokens-or-leases.md. */

import type { ByteReader, ByteWriter } from '../../../base/binary/bytes.ts'
import { KEY_LIMIT_BYTES } from '../../../base/limit.ts'
import { anonymousCommand, COMMAND, encodeDelete } from './command.ts'
import type { Part } from './transaction.ts'

/**
 * A lease lives in a hash shard, its *home*. A *follow-up* is a command that a shard's leader repeats until another
 * shard has executed it: a range shard has follow-ups that `bind`, and a home has follow-ups that delete. All kinds
 * need level 4, and need no session.
 *
 * - `leased` (only a part, right after a `set`) `[binding]` stores the follow-up that binds the key with its new revision. It
 *   keeps the status and the number of the `set`. `full`: the shard has too many follow-ups.
 * - `bind` `[binding]` attaches this revision of a key, unless a later one is attached. If the lease is over, it stores
 *   the follow-up that deletes the key instead. With the revision 0 it only checks: `fenced` without such a lease, or `full`.
 * - `unbind` `[binding]` forgets this revision of a key, which was written or deleted since.
 * - `followUpsDone` `[(number u53)*]`, only from the leader, removes follow-ups.
 */
export const BINDING_COMMAND = { leased: 136, bind: 137, unbind: 138, followUpsDone: 139 } as const

/** One revision of a key of a range shard, and its lease. */
export interface Binding {
  readonly map: string
  /** The key as its map stores it. */
  readonly key: string
  readonly revision: number
  /** 0 in the follow-up that deletes the key. */
  readonly lease: number
  readonly home: number
}

export function writeBinding(writer: ByteWriter, { map, key, revision, lease, home }: Binding): void {
  writer.text(map)
  writer.text(key)
  writer.u53(revision)
  writer.u53(lease)
  writer.u32(home)
}

export function readBinding(reader: ByteReader): Binding {
  const [map, key] = [reader.text(KEY_LIMIT_BYTES), reader.text(KEY_LIMIT_BYTES)]
  return { map, key, revision: reader.u53(), lease: reader.u53(), home: reader.u32() }
}

export function leasedPart(binding: Binding): Part {
  return { kind: BINDING_COMMAND.leased, encode: (writer) => writeBinding(writer, binding) }
}

/** Returns the command that another shard executes for a follow-up. */
export function followUpCommand(followUp: Binding): Uint8Array {
  const { map, key, revision: ifRevision, lease } = followUp
  if (lease === 0) return anonymousCommand(COMMAND.delete, (writer) => encodeDelete(writer, { map, key, ifRevision }))
  return anonymousCommand(BINDING_COMMAND.bind, (writer) => writeBinding(writer, followUp))
}

export function followUpsDoneCommand(numbers: readonly number[]): Uint8Array {
  return anonymousCommand(BINDING_COMMAND.followUpsDone, (writer) => {
    for (const number of numbers) writer.u53(number)
  })
}
