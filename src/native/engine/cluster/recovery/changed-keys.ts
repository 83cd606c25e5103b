/** Finds the keys that a shard has changed since a time, if its log cannot tell any more which transactions did that. */

import type { LeaderMicros } from '../../../format/command/batch.ts'
import type { Machine } from '../../machine/machine.ts'
import { checkSnapshot } from '../../machine/shard/snapshot.ts'
import type { Steps } from './replay.ts'
import { mapKey, type WrittenKey } from './written-keys.ts'

export interface ChangedKeys {
  /** The earliest change comes first. */
  readonly keys: readonly WrittenKey[]
  readonly hasMore: boolean
}

const KEYS_LIMIT = 1000

/** No revision is below the time of its change. */
export function* keysChangedSince(machine: Machine, since: LeaderMicros): Steps<ChangedKeys> {
  const decoder = new TextDecoder()
  const found: { readonly revision: number; readonly key: WrittenKey }[] = []
  let hasMore = false
  const trim = (): void => {
    hasMore = found.sort((one, other) => one.revision - other.revision).splice(KEYS_LIMIT).length > 0 || hasMore
  }
  const reader = checkSnapshot((map, records) => {
    for (const { key, revision } of records.filter((record) => record.revision >= since))
      found.push({ revision, key: mapKey(map, decoder.decode(key.bytes.subarray(key.start, key.end))) })
    if (found.length > 2 * KEYS_LIMIT) trim()
  })
  const frozen = machine.freeze()
  try {
    for (const chunk of frozen.chunks()) yield reader.push(chunk)
  } finally {
    frozen.release()
  }
  trim()
  return { keys: found.map(({ key }) => key), hasMore }
}
