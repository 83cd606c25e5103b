import { expect, test } from 'vitest'
import type { Machine } from '../../../../src/native/engine/machine/machine.ts'
import { Shard } from '../../../../src/native/engine/machine/shard/shard.ts'
import { Shadow } from '../../../../src/testing/simulation/check/shadow.ts'
import { batchOf, setting } from '../../native/engine/machine/operations.ts'

/** Returns what the shadow of a machine reports while the machine stores a hundred values. */
function reports(spoil: (machine: Machine) => void): string[] {
  const machine = new Shard()
  spoil(machine)
  const broken: string[] = []
  new Shadow(machine, 0, (report) => broken.push(report))
  for (let at = 0; at < 100; at++) machine.apply(batchOf(at, [setting(`k${at}`, at)]), () => {})
  return broken
}

test("the simulation's second copy of a state machine finds no difference if snapshots contain the whole state", () => {
  expect(reports(() => {})).toEqual([])
})

test("the simulation's second copy of a state machine finds a snapshot that lacks a part of the state", () => {
  const broken = reports((machine) => {
    const empty = new Shard()
    machine.freeze = () => empty.freeze()
  })
  expect(broken[0]).toMatch(/^a loaded snapshot is at \d+ instead of \d+$/)
})

test("the simulation's second copy of a state machine finds a snapshot that cannot be loaded", () => {
  const broken = reports((machine) => {
    machine.freeze = () => ({ chunks: () => [new Uint8Array(50).fill(7)], image: () => [], release() {} })
  })
  expect(broken[0]).toContain('a replica stored a state that cannot be loaded')
})

test('if a log entry makes a state machine throw, the simulation reports the entry with its commands', () => {
  const broken: string[] = []
  const machine = new Shard()
  machine.apply = () => {
    throw new Error('it divides by zero')
  }
  new Shadow(machine, 0, (report) => broken.push(report))
  expect(() => machine.apply(batchOf(1, [setting('k', 1)]), () => {})).toThrow('it divides by zero')
  expect(broken[0]).toMatch(/failed to execute an entry of level \d with commands \d+: Error: it divides by zero/)
})
