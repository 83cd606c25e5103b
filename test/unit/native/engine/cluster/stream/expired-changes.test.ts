/** Tests the marks by which watches tell an expiry from a deletion. */

import { expect, test } from 'vitest'
import { ByteReader } from '../../../../../../src/base/binary/bytes.ts'
import { Source } from '../../../../../../src/native/engine/cluster/stream/source.ts'
import { Watches } from '../../../../../../src/native/engine/cluster/stream/watches.ts'
import { SHARD_LIMITS, Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import { BatchWriter } from '../../../../../../src/native/format/command/batch.ts'
import { decodeChanges } from '../../../../../../src/native/format/command/change.ts'
import { anonymousCommand } from '../../../../../../src/native/format/command/command.ts'
import { encodePut, KEY_COMMAND, lifetimeOf } from '../../../../../../src/native/format/command/key.ts'
import { LEVEL } from '../../../../../../src/native/format/command/level.ts'
import { readWatchEvent } from '../../../../../../src/native/format/wire/request.ts'

const SECOND = 1_000_000

/** Opens a watch whose client gives back the credit for all that it gets. */
function watched() {
  const shard = new Shard(SHARD_LIMITS)
  const watches = new Watches(shard)
  const source = new Source(false, () => true, [])
  const types: string[] = []
  let taken = 0
  source.reply = (_id, _status, bytes) => {
    const { changes } = readWatchEvent(new ByteReader(bytes))
    types.push(...decodeChanges(changes).map(({ type }) => type))
    taken += changes.length
  }
  watches.open(source, 1, { map: 'm', from: '', until: '', revision: 0, creditBytes: 100 })
  /** Executes a command for a key that lives for 100 ms. */
  const run = (time: number, kind: number): void => {
    const body = { map: 'm', key: 'k', value: Uint8Array.of(1), lifetime: lifetimeOf({ ttl: 100 }) }
    const batch = new BatchWriter()
    batch.add(anonymousCommand(kind, (writer) => encodePut(writer, body)))
    shard.apply(batch.finish(time, LEVEL), () => {})
  }
  const deliver = (): void => {
    watches.advance()
    const bytes = taken
    taken = 0
    if (bytes > 0) source.stream(1)?.credit(bytes)
  }
  return { shard, watches, types, run, deliver }
}

test('an expiry does not get the trace of a `getAndDelete` that has come too late for its key', () => {
  const { shard, watches, types, run, deliver } = watched()
  run(SECOND, KEY_COMMAND.put)
  run(2 * SECOND, KEY_COMMAND.swapOut)
  watches.trace(shard.revision, { key: 'k', headers: Uint8Array.of(0, 0) })
  deliver()
  expect(types).toEqual(['set', 'expired'])
})
