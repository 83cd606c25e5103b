import { describe, expect, test, vi } from 'vitest'
import { ByteReader } from '../../../../../../src/base/binary/bytes.ts'
import { Source } from '../../../../../../src/native/engine/cluster/stream/source.ts'
import { Watches } from '../../../../../../src/native/engine/cluster/stream/watches.ts'
import { SHARD_LIMITS, Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import { decodeChanges } from '../../../../../../src/native/format/command/change.ts'
import { REPLY, readWatchEvent } from '../../../../../../src/native/format/wire/request.ts'
import { apply, setting } from '../../machine/operations.ts'

const REQUEST = { map: 'm', from: '', until: '', revision: 0, creditBytes: 100_000 }

/** A source that records events as `id type through keys`. */
function reader(): { readonly source: Source; readonly events: string[] } {
  const events: string[] = []
  const reply = (id: number, status: number, bytes: Uint8Array): void => {
    if (status === REPLY.refused) {
      events.push(`${id} refused`)
      return
    }
    const { type, through, changes } = readWatchEvent(new ByteReader(bytes))
    const keys = decodeChanges(changes).map(({ key }) => key)
    events.push([id, type, through, ...keys].join(' '))
  }
  const source = new Source(false, () => true, [])
  source.reply = reply
  return { source, events }
}

function world(limits = SHARD_LIMITS) {
  const shard = new Shard(limits)
  const watches = new Watches(shard)
  /** Writes all keys in one log entry. */
  const write = (time: number, ...keys: string[]): void => {
    apply(shard, time, ...keys.map((key) => setting(key, 1)))
    watches.advance()
  }
  return { shard, watches, write, ...reader() }
}

describe('a watch', () => {
  test('a watch gets each change of its keys once, in one event for each log entry', () => {
    const { watches, write, source, events } = world()
    write(10, 'a')
    watches.open(source, 1, { ...REQUEST, from: 'b', until: 'd' })
    watches.open(source, 2, REQUEST)
    write(20, 'a', 'b', 'c', 'd')
    write(30, 'a')
    expect(events).toEqual([
      '1 standing 10',
      '2 standing 10',
      '2 changes 23 a b c d',
      '1 changes 23 b c',
      '2 changes 30 a',
    ])
  })

  test('a write to other keys costs a watch nothing', () => {
    const { shard, watches, write, source } = world()
    for (let id = 0; id < 1000; id++)
      watches.open(source, id, { ...REQUEST, from: `user-${id}/`, until: `user-${id}0` })
    const after = vi.spyOn(shard.changes, 'after')
    const reply = vi.spyOn(source, 'reply')
    for (let at = 1; at < 100; at++) write(at, `other-${at}`)
    expect([after.mock.calls.length, reply.mock.calls.length]).toEqual([0, 0])
  })

  test('a watch that has used up its credit continues without a gap when its client grants more', () => {
    const { watches, write, source, events } = world()
    watches.open(source, 1, { ...REQUEST, creditBytes: 1 })
    for (let at = 1; at <= 5; at++) write(at, `k${at}`)
    source.stream(1)?.credit(1000)
    write(6, 'k6')
    expect(events).toEqual(['1 standing 0', '1 changes 1 k1', '1 changes 5 k2 k3 k4 k5', '1 changes 6 k6'])
  })

  test('a watch that reads too slowly is told that changes were dropped', () => {
    const { watches, write, source, events } = world({ ...SHARD_LIMITS, changes: 32, changeBytes: 10_000 })
    watches.open(source, 1, { ...REQUEST, creditBytes: 1 })
    for (let at = 1; at <= 100; at++) write(at, 'k')
    source.stream(1)?.credit(1000)
    write(101, 'k')
    expect(events).toEqual(['1 standing 0', '1 changes 1 k', '1 compacted 1'])
  })

  test('if the client of a watch reads nothing, the watch ends with COMPACTED once changes for it are dropped', () => {
    const { watches, write, source, events } = world({ ...SHARD_LIMITS, changes: 32, changeBytes: 10_000 })
    watches.open(source, 1, { ...REQUEST, creditBytes: 1 })
    for (let at = 1; at <= 100; at++) write(at * 1e6, 'k')
    expect(events.at(-1)).toMatch('compacted')
    expect(events).toHaveLength(3)
  })

  test('the leader tells a watch without changes the latest revision every ten seconds, and when the leader changes', () => {
    const { watches, write, source, events } = world()
    watches.open(source, 1, { ...REQUEST, map: 'quiet' })
    write(9e6, 'k')
    write(11e6, 'k')
    write(12e6, 'k')
    watches.stepDown()
    expect(events).toEqual(['1 standing 0', '1 changes 11000000', '1 moved 12000000'])
  })

  test('a watch ends when the connection that opened it closes', () => {
    const { watches, write, source, events } = world()
    const other = reader()
    for (const each of [source, other.source]) watches.open(each, 1, REQUEST)
    other.source.close()
    write(1, 'k')
    expect([events.length, other.events.length]).toEqual([2, 1])
  })

  test('the 65,537th watch of a shard is refused', { tags: 'long' }, () => {
    const { watches, source, events } = world()
    for (let id = 0; id < 65_537; id++) watches.open(source, id, REQUEST)
    expect(events.filter((event) => event.includes('standing'))).toHaveLength(65_536)
    expect(events.at(-1)).toBe('65536 refused')
  })
})
