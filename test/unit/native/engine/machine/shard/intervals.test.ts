import { describe, expect, test } from 'vitest'
import { ByteReader, ByteWriter } from '../../../../../../src/base/binary/bytes.ts'
import { FIRST_POINT } from '../../../../../../src/base/key/key-interval.ts'
import { intervalOfTenant } from '../../../../../../src/base/key/tenant.ts'
import { SHARD_LIMITS, Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import type { MapKey } from '../../../../../../src/native/engine/machine/table/leader-view.ts'
import {
  COMMAND,
  type CommandReply,
  decodeCommandReply,
  decodeMaps,
  encodeMaps,
  encodeSet,
  sequenceAt,
} from '../../../../../../src/native/format/command/command.ts'
import {
  copyCommand,
  INTERVAL_COMMAND,
  ownCommand,
  receiveCommand,
  retakeCommand,
  sealCommand,
  sealedCommand,
  writeTaking,
} from '../../../../../../src/native/format/command/interval.ts'
import { batchOf, bytes, command, from, setting } from '../operations.ts'

const SECOND = 1_000_000
const LIMITS = { ...SHARD_LIMITS, hasInterval: true }
const POINT = { map: 'm', key: 'k' }

function apply(shard: Shard, time: number, ...commands: Uint8Array[]): CommandReply[] {
  const replies: CommandReply[] = []
  shard.apply(batchOf(time, commands, 3), (_, reply) => replies.push(decodeCommandReply(reply)))
  return replies
}

const TAIL = { from: POINT, until: undefined }

interface Move {
  readonly number?: number
  /** The times of the two shards' leaders. */
  readonly times?: readonly [number, number]
  /** Changes a command on its way. */
  readonly tamper?: (command: Uint8Array, step: number) => void
}

/** Hands all keys from `k` on over to another shard. Returns the status of each step. */
function move(source: Shard, target: Shard, { number = 1, times = [SECOND, SECOND], tamper }: Move = {}): string[] {
  const [sealed, time] = times
  const attempt = { handover: number, attempt: 1 }
  apply(target, time, receiveCommand(attempt, TAIL))
  apply(source, sealed, sealCommand({ number, shard: 7, ...TAIL }))
  const { revision, view } = source
  const taking = new ByteWriter()
  writeTaking(taking, { ...view.intervals.tally(TAIL), sealed: revision, newest: revision, interval: TAIL })
  const parts = [
    [INTERVAL_COMMAND.load, view.intervals.read(TAIL).records] as const,
    ...source.sessions().map((part) => [INTERVAL_COMMAND.sessions, part] as const),
    [INTERVAL_COMMAND.take, taking.take(0)] as const,
  ]
  const statuses = parts.map(([kind, content], step) => {
    const bytes = copyCommand(kind, { ...attempt, step }, content)
    tamper?.(bytes, step)
    return apply(target, time, bytes)[0]?.status ?? ''
  })
  if (statuses.at(-1) === 'ok') apply(source, sealed, sealedCommand(INTERVAL_COMMAND.release, number))
  return statuses
}

function divide(source: Shard, sealed: number, time: number, target = new Shard(LIMITS)): Shard {
  expect(move(source, target, { times: [sealed, time] })).toEqual(['ok', 'ok', 'ok'])
  return target
}

/** Returns a shard that owns all keys, and has `k`. */
function opened(limits = LIMITS): Shard {
  const shard = new Shard(limits)
  apply(shard, SECOND, ownCommand({ from: FIRST_POINT, until: undefined }), setting('k', 0))
  return shard
}

const writeOf = (session: number): Uint8Array => setting('k', 1, from(session, sequenceAt(SECOND), sequenceAt(SECOND)))

test('the list of maps counts a key once, although two shards have it while it moves', () => {
  const keysOf = (shard: Shard) => decodeMaps(shard.query(bytes((writer) => encodeMaps(writer, '', 10))))
  const left = opened()
  const right = divide(left, SECOND, SECOND)
  apply(left, SECOND, setting('a', 0))
  const attempt = { handover: 2, attempt: 1 }
  const copy = copyCommand(INTERVAL_COMMAND.load, { ...attempt, step: 0 }, right.view.intervals.read(TAIL).records)
  expect(apply(left, SECOND, receiveCommand(attempt, TAIL), copy).map(({ status }) => status)).toEqual(['ok', 'ok'])
  expect([left, right].map(keysOf)).toEqual([[{ name: 'm', keys: 1 }], [{ name: 'm', keys: 1 }]])
})

describe('a range shard that gets keys back in a merge', () => {
  test('a merge keeps the answers of both shards, and the emptied shard refuses all keys', () => {
    const left = opened()
    const right = divide(left, SECOND, SECOND)
    const [first] = apply(right, SECOND, writeOf(5))
    expect(move(right, left, { number: 2 })).toEqual(['ok', 'ok', 'ok'])
    expect(apply(right, SECOND, setting('k', 2))[0]?.status).toBe('moved')
    expect(apply(left, SECOND, setting('k', 2))[0]?.revision).toBeGreaterThan(first?.revision ?? 0)
    expect(apply(left, SECOND, writeOf(5))).toEqual([first])
    expect(right.view.intervals.bytes).toBe(0)
  })

  test('a shard does not take the keys of an old move again, whose leader has an outdated shard map', () => {
    const left = opened()
    const right = divide(left, SECOND, SECOND)
    move(right, left, { number: 2 })
    expect(apply(right, SECOND, receiveCommand({ handover: 1, attempt: 9 }, TAIL))[0]?.status).toBe('duplicate')
  })

  test('a shard takes no keys back before it has deleted its old copy of them', () => {
    const left = opened()
    apply(left, SECOND, sealCommand({ number: 1, shard: 7, ...TAIL }))
    expect(apply(left, SECOND, receiveCommand({ handover: 2, attempt: 1 }, TAIL))[0]?.status).toBe('conflict')
  })

  test.each(['gives the keys', 'takes the keys'])(
    'a write is not repeated if the shard that %s has forgotten its session',
    (role) => {
      const limits = { ...LIMITS, sessions: 1 }
      const left = opened(limits)
      const inSession = (key: string, number: number): Uint8Array =>
        setting(key, 1, from(5, sequenceAt(SECOND) + number, sequenceAt(SECOND)))
      apply(left, SECOND, inSession('k', 0))
      const right = divide(left, SECOND, SECOND, new Shard(limits))
      const [forgetful, key] = role === 'gives the keys' ? [right, 'k'] : [left, 'a']
      apply(forgetful, SECOND, inSession(key, 1), setting(key, 2, from(6, sequenceAt(SECOND), sequenceAt(SECOND))))
      move(right, left, { number: 2 })
      expect(apply(left, SECOND, inSession(key, 1))[0]?.status).toBe('expired')
    },
  )

  test('a watch goes on after a merge only if it has seen all changes of the other shard', () => {
    const left = opened()
    const right = divide(left, SECOND, SECOND)
    apply(right, SECOND, setting('k', 1))
    const sealed = right.revision
    apply(left, SECOND, ...Array.from({ length: 10 }, () => setting('a', 1)))
    move(right, left, { number: 2 })
    const { intervals } = left.view
    expect(intervals.resumeAt(TAIL, sealed)).toBe(left.revision)
    expect(intervals.resumeAt(TAIL, sealed - 1)).toBeUndefined()
    expect(intervals.resumeAt({ from: FIRST_POINT, until: POINT }, 1)).toBe(1)
  })
})

describe('a move whose copy is wrong', () => {
  test('a shard deletes a large old copy in portions, so that it goes on answering', { tags: 'long' }, () => {
    const [source, target] = [opened(), new Shard(LIMITS)]
    apply(source, SECOND, ...Array.from({ length: 3000 }, (_, at) => setting(`k${at}`, 1)))
    move(source, target, {
      tamper: (bytes, step) => {
        if (step === 2) bytes.fill(9, -1)
      },
    })
    const receive = (attempt: number) => apply(target, SECOND, receiveCommand({ handover: 1, attempt }, TAIL))[0]
    expect([receive(2)?.revision, receive(3)?.revision, target.view.intervals.bytes]).toEqual([1, 0, 0])
  })

  test('the new shard does not open if one byte of a key or value was damaged on its way', () => {
    const target = new Shard(LIMITS)
    const tamper = (bytes: Uint8Array, step: number): void => {
      if (step === 0) bytes.fill(9, -1)
    }
    expect(move(opened(), target, { tamper })).toEqual(['conflict', 'conflict', 'conflict'])
    expect(target.view.intervals.owned).toEqual([])
  })

  test('a shard does not take keys if it has counted fewer than the old one, such as after a map was cleared', () => {
    const left = opened()
    const right = divide(left, SECOND, SECOND)
    const clear = command(COMMAND.clear, (writer) => writer.text('m'))
    const tamper = (_: Uint8Array, step: number): void => {
      if (step === 1) apply(left, SECOND, clear)
    }
    expect(move(right, left, { number: 2, tamper })).toEqual(['ok', 'ok', 'conflict'])
    expect(left.view.intervals.owns(TAIL)).toBe(false)
  })
})

describe('a range shard that takes keys over', () => {
  test('a range shard that takes over keys does not repeat a write that the old shard has executed, and gives the same answer', () => {
    const source = new Shard(LIMITS)
    const write = setting('k', 1, from(5, sequenceAt(SECOND), sequenceAt(SECOND)))
    apply(source, SECOND, ownCommand({ from: FIRST_POINT, until: undefined }))
    const [first] = apply(source, SECOND, write)
    const target = divide(source, SECOND, SECOND)
    apply(target, SECOND, setting('k', 2))
    expect(apply(target, SECOND, write)).toEqual([first])
  })

  test('a tenant with much data in several maps is copied whole, and nothing of other tenants', () => {
    const source = new Shard(LIMITS)
    const value = new Uint8Array(100_000)
    const write = (map: string, key: string) =>
      command(COMMAND.set, (writer) => encodeSet(writer, { map, key, value, ifRevision: undefined }))
    const names = ['b@+directory', 'a@+directory'].flatMap((map) =>
      ['acm/1', 'acme/1', 'acme/2', 'acme/3', 'acme/4', 'acme-2/1', 'acme0/1'].map((key) => [map, key] as const),
    )
    apply(source, SECOND, ownCommand({ from: FIRST_POINT, until: undefined }))
    for (const [map, key] of names) apply(source, SECOND, write(map, key))
    const copied: string[] = []
    let next: MapKey | undefined
    do {
      const page = source.view.intervals.read(intervalOfTenant('acme'), next)
      const reader = new ByteReader(page.records)
      while (reader.remaining > 0) {
        copied.push(`${reader.text()} ${reader.text()}`)
        expect(reader.u53()).toBeGreaterThan(0)
        expect(reader.blob(value.length)).toHaveLength(value.length)
      }
      next = page.next
    } while (next !== undefined)
    const isOfTenant = ([, key]: readonly [string, string]) => key.startsWith('acme/')
    expect(copied).toEqual(
      names
        .filter(isOfTenant)
        .map((name) => name.join(' '))
        .toSorted(),
    )
  })

  test('a range shard can load its own snapshot, although the clock of the shard whose keys it took over was ahead', () => {
    const source = new Shard(LIMITS)
    apply(source, 9 * SECOND, ownCommand({ from: FIRST_POINT, until: undefined }))
    apply(source, 9 * SECOND, setting('k', 1, from(5, sequenceAt(SECOND), sequenceAt(SECOND))))
    const target = divide(source, 9 * SECOND, SECOND)
    const copy = new Shard(LIMITS)
    copy.restore([...target.freeze().chunks()])
    expect(copy.digest()).toBe(target.digest())
  })
})

test.each([
  { holder: 'target', status: 'duplicate' },
  { holder: 'source', status: 'ok' },
])(
  'after a recovery, a move counts as taken only if the target still has the keys: the $holder has them',
  ({ holder, status }) => {
    const [source, target] = [new Shard(LIMITS), new Shard(LIMITS)]
    apply(source, SECOND, ownCommand({ from: FIRST_POINT, until: undefined }))
    move(source, target)
    if (holder === 'source') move(target, source, { number: 2 })
    apply(target, SECOND, retakeCommand({ number: 1, shard: 7, ...TAIL }, []))
    expect(target.view.intervals.owns(TAIL)).toBe(holder === 'target')
    expect(apply(target, SECOND, receiveCommand({ handover: 1, attempt: 1 }, TAIL))[0]?.status).toBe(status)
  },
)

test('a shard that retakes the move 0 has a snapshot that can be read', () => {
  const [shard, copy] = [new Shard(LIMITS), new Shard(LIMITS)]
  apply(shard, SECOND, retakeCommand({ number: 0, shard: 7, ...TAIL }, []))
  copy.restore(shard.freeze().chunks())
  expect(copy.digest()).toBe(shard.digest())
})
