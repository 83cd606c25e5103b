import { describe, expect, test } from 'vitest'
import { ByteReader } from '../../../../../../src/base/binary/bytes.ts'
import { LeaseTable } from '../../../../../../src/native/engine/machine/lease/lease.ts'
import { MACHINE_LIMITS } from '../../../../../../src/native/engine/machine/table/limits.ts'
import type { Task } from '../../../../../../src/native/engine/machine/table/table.ts'
import { BINDING_COMMAND, writeBinding } from '../../../../../../src/native/format/command/binding.ts'
import { STATUS } from '../../../../../../src/native/format/command/command.ts'
import { attachPart, fencePart, LEASE_COMMAND } from '../../../../../../src/native/format/command/lease.ts'
import type { Part } from '../../../../../../src/native/format/command/transaction.ts'
import { bytes, services } from '../operations.ts'
import { acquiring, granting, lettingGo, part, revokePart } from './operations.ts'

const DAY = 86_400_000_000
const LIMITS = { ...MACHINE_LIMITS, leases: 4, claims: 5, waiters: 2, attachedKeys: 2, fences: 2 }

function tableWith(...leases: number[]): LeaseTable {
  const table = new LeaseTable(services(), LIMITS)
  for (const lease of leases) run(table, part(granting(lease)))
  return table
}

function taskOf({ kind, encode }: Part, time: number, level = 1): Task {
  const body = bytes(encode)
  return { kind, reader: new ByteReader(body), end: body.length, time, outcome: { status: 0, revision: 0 }, level }
}

function run(table: LeaseTable, command: Part, time = 1): number {
  const task = taskOf(command, time)
  table.run(task)
  return task.outcome.status
}

/** Executes the command as the only part of a transaction. */
function transact(table: LeaseTable, command: Part, time = 1, level = 1): number {
  const task = taskOf(command, time, level)
  table.check(task)
  if (task.outcome.status === STATUS.ok) table.apply(taskOf(command, time, level))
  return task.outcome.status
}

const acquire = (lock: string, lease: number) => part(acquiring(lock, lease))

function binding(name: 'bind' | 'unbind', key: string, revision: number, lease = 1): Part {
  const bound = { map: 'm@+range', key, revision, lease, home: 0 }
  return { kind: BINDING_COMMAND[name], encode: (writer) => writeBinding(writer, bound) }
}

describe('keys of range shards', () => {
  test('a shard with its limit of bound keys refuses more, until the present revision of one is unbound', () => {
    const table = tableWith(1)
    for (const key of ['a', 'b']) run(table, binding('bind', key, 5))
    run(table, binding('unbind', 'a', 4))
    expect(run(table, binding('bind', 'c', 0))).toBe(STATUS.full)
    run(table, binding('unbind', 'a', 5))
    expect(run(table, binding('bind', 'c', 0))).toBe(STATUS.ok)
  })

  test('a binding that arrives late does not take a key from a later lease, and that of an ended lease deletes it', () => {
    const table = tableWith(1, 2)
    run(table, binding('bind', 'a', 9, 2))
    run(table, binding('bind', 'a', 5))
    run(table, revokePart(1))
    expect(run(table, binding('bind', 'b', 0))).toBe(STATUS.fenced)
    run(table, binding('bind', 'b', 7))
    expect([...table.followUps.values()]).toMatchObject([{ key: 'b', revision: 7, lease: 0 }])
  })

  test('a snapshot keeps the bound keys and the follow-ups', () => {
    const table = tableWith(1)
    run(table, binding('bind', 'a', 5))
    run(table, binding('bind', 'b', 6, 2))
    const loaded = tableWith()
    for (const section of table.freeze().sections()) loaded.load(new ByteReader(section))
    expect(loaded.followUps).toEqual(table.followUps)
    run(loaded, revokePart(1), 1_000_000)
    expect([...loaded.followUps.values()].map(({ key }) => key)).toEqual(['b', 'a'])
  })
})

describe('limits of leases', () => {
  test('a shard refuses more leases than its limit, until one ends', () => {
    const table = tableWith(1, 2, 3, 4)
    expect(run(table, part(granting(5)))).toBe(STATUS.full)
    expect(run(table, revokePart(2))).toBe(STATUS.ok)
    expect(run(table, part(granting(5)))).toBe(STATUS.ok)
  })

  test('a shard refuses more waiting leases for one lock than its limit', () => {
    const table = tableWith(1, 2, 3, 4)
    const statuses = [1, 2, 3, 4].map((lease) => run(table, acquire('l', lease)))
    expect(statuses).toEqual([STATUS.ok, STATUS.waiting, STATUS.waiting, STATUS.full])
    expect(run(table, acquire('l', 3))).toBe(STATUS.waiting)
  })

  test('a shard limits the holders and waiting callers of all its locks together', () => {
    const table = tableWith(1)
    const statuses = ['a', 'b', 'c', 'd', 'e', 'f'].map((name) => run(table, acquire(name, 1)))
    expect(statuses).toEqual([...Array.from({ length: 5 }, () => STATUS.ok), STATUS.full])
    expect(run(table, part(lettingGo('a', 1)))).toBe(STATUS.ok)
    expect(run(table, acquire('f', 1))).toBe(STATUS.ok)
  })

  test('a lock that stays closed for its `lockDelay` counts towards the limit of locks', () => {
    const table = tableWith(1)
    for (const name of ['a', 'b', 'c', 'd', 'e']) run(table, part(acquiring(name, 1, { delayMs: 1000 })))
    run(table, { ...revokePart(1), kind: LEASE_COMMAND.leaseExpire })
    run(table, part(granting(1)))
    expect(run(table, acquire('f', 1))).toBe(STATUS.full)
    table.advance(table.dueAt)
    expect(run(table, acquire('f', 1))).toBe(STATUS.ok)
  })

  test('a shard refuses more keys of leases than its limit, but accepts another lease for a key that has one', () => {
    const table = tableWith(1, 2)
    const attach = (key: string, lease: number) => run(table, attachPart('m', key, lease))
    expect([attach('a', 1), attach('b', 1), attach('c', 1), attach('b', 2)]).toEqual([
      STATUS.ok,
      STATUS.ok,
      STATUS.full,
      STATUS.ok,
    ])
  })
})

test('until all nodes support command level 3, a shard refuses the fencing token of a new lock if it would have to forget that of one used within a day', () => {
  const table = tableWith()
  const fence = (name: string, token: number, time: number) => transact(table, fencePart(name, token, false), time)
  expect([fence('a', 5, 1), fence('b', 5, 1), fence('c', 5, 1)]).toEqual([STATUS.ok, STATUS.ok, STATUS.overloaded])
  expect(fence('a', 6, DAY / 2)).toBe(STATUS.ok)
  expect(fence('c', 5, DAY)).toBe(STATUS.overloaded)
  expect(fence('c', 5, DAY + 1_000_001)).toBe(STATUS.ok)
  expect([fence('a', 5, DAY + 1_000_002), fence('d', 1, DAY + 1_000_002)]).toEqual([STATUS.fenced, STATUS.overloaded])
})

test('once all nodes support command level 3, a shard forgets the oldest fencing token to remember a new one, and then refuses old tokens of that lock as `overloaded`', () => {
  const table = tableWith()
  const statuses = [1, 2, 3, 4, 5].map((token) => transact(table, fencePart(`lock ${token}`, token, false), token, 3))
  expect(statuses).toEqual(Array.from({ length: 5 }, () => STATUS.ok))
  const restored = new LeaseTable(services(), LIMITS)
  for (const section of table.freeze().sections()) restored.load(new ByteReader(section))
  for (const either of [table, restored]) {
    expect(transact(either, fencePart('lock 5', 4, false), 6, 3)).toBe(STATUS.fenced)
    expect(transact(either, fencePart('lock 1', 1, false), 6, 3)).toBe(STATUS.overloaded)
    expect(transact(either, fencePart('lock 1', 1, false), 3 * DAY, 3)).toBe(STATUS.ok)
  }
})
