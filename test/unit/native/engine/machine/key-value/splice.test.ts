import { describe, expect, test } from 'vitest'
import { Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import { COMMAND, type CommandReply } from '../../../../../../src/native/format/command/command.ts'
import { LEVEL_0_2, type Level } from '../../../../../../src/native/format/command/level.ts'
import { encodeSplice, type Hunk } from '../../../../../../src/native/format/command/splice.ts'
import { encodeTransaction } from '../../../../../../src/native/format/command/transaction.ts'
import { applyEntry, batchOf, command, get } from '../operations.ts'

const hunk = (at: number, removed: number, ...inserted: number[]): Hunk => {
  return { at, removed, inserted: Uint8Array.from(inserted) }
}
const splicing = (ifRevision: number, ...hunks: Hunk[]) =>
  command(COMMAND.splice, (writer) => encodeSplice(writer, { map: 'm', key: 'k', ifRevision, hunks }))

function run(shard: Shard, time: number, given: Uint8Array, level: Level = LEVEL_0_2): CommandReply | undefined {
  return applyEntry(shard, batchOf(time, [given], level))[0]
}

/** A shard whose key `k` has the value 1, 2, 3 with revision 10. */
function shardWithValue(): Shard {
  const shard = new Shard()
  expect(run(shard, 10, splicing(0, hunk(0, 0, 1, 2, 3)))).toEqual({ status: 'ok', revision: 10 })
  return shard
}

describe('a splice', () => {
  test('the command `splice` replaces parts of a value in a map if the key has the required revision', () => {
    const shard = shardWithValue()
    expect(run(shard, 20, splicing(10, hunk(0, 2, 9), hunk(3, 0, 6, 7)))).toEqual({ status: 'ok', revision: 20 })
    expect(get(shard, 'k').value).toEqual(Uint8Array.of(9, 3, 6, 7))
    expect(run(shard, 30, splicing(10, hunk(0, 1)))).toEqual({ status: 'conflict', revision: 20 })
  })

  test('the command `splice` is refused and changes nothing if its parts overlap or lie outside the stored value', () => {
    const shard = shardWithValue()
    const misfits = [[hunk(2, 2)], [hunk(1, 1), hunk(0, 1)], [hunk(4, 0, 1)]]
    for (const hunks of misfits) expect(run(shard, 20, splicing(10, ...hunks))?.status).toBe('malformed')
    expect(get(shard, 'k')).toMatchObject({ revision: 10, value: Uint8Array.of(1, 2, 3) })
  })

  test('if an earlier command of the same transaction has changed a key, a splice, which replaces parts of its value, does nothing', () => {
    const shard = shardWithValue()
    const part = (...hunks: Hunk[]) => ({
      kind: COMMAND.splice,
      encode: (writer: Parameters<typeof encodeSplice>[0]) =>
        encodeSplice(writer, { map: 'm', key: 'k', ifRevision: 10, hunks }),
    })
    const both = command(COMMAND.transaction, (writer) =>
      encodeTransaction(writer, [part(hunk(0, 3)), part(hunk(2, 1, 7))]),
    )
    expect(run(shard, 20, both)?.status).toBe('ok')
    expect(get(shard, 'k').value).toEqual(new Uint8Array(0))
  })

  test('a splice, which replaces parts of a value, is unsupported until all nodes support command level 3', () => {
    expect(run(new Shard(), 10, splicing(0, hunk(0, 0, 1)), 2)?.status).toBe('unsupported')
  })
})
