import { expect, test } from 'vitest'
import { LeaseKeeper } from '../../../../../../src/native/engine/cluster/leader/leases.ts'
import type { Source } from '../../../../../../src/native/engine/cluster/stream/source.ts'
import { Shard } from '../../../../../../src/native/engine/machine/shard/shard.ts'
import { LEVEL } from '../../../../../../src/native/format/command/level.ts'
import { REPLY } from '../../../../../../src/native/format/wire/request.ts'
import { Computer } from '../../../../../../src/testing/simulation/world/computer.ts'
import { EventQueue } from '../../../../../../src/testing/simulation/world/event-queue.ts'
import { granting, restored } from '../../machine/lease/operations.ts'
import { applyEntry, batchOf } from '../../machine/operations.ts'

const TTL_MS = 10_000
const [DEAD, ALIVE] = [1, 2]

/** A shard with two leases, whose leader changes whenever the test says so. */
class Shift {
  readonly queue = new EventQueue()
  readonly #computer = new Computer(this.queue, 'n1')
  shard = new Shard()
  #keeper = this.#elect()

  constructor() {
    this.#apply(granting(DEAD))
    this.#apply(granting(ALIVE))
  }

  #apply(command: Uint8Array): void {
    applyEntry(this.shard, batchOf(this.queue.now() * 1000 + 1, [command], LEVEL))
    this.#keeper?.advance()
  }

  #elect(): LeaseKeeper {
    const keeper = new LeaseKeeper({
      clock: this.#computer,
      scheduler: this.#computer,
      isActive: () => true,
      leases: () => this.shard.view.leases,
      propose: (target, id, command) => {
        this.#apply(command.slice())
        target.reply(id, REPLY.answered, new Uint8Array(0))
      },
    })
    keeper.advance()
    return keeper
  }

  /** Another replica begins to lead, from a snapshot of this one. */
  changeLeader(): void {
    this.#keeper.stepDown()
    this.shard = restored(this.shard)
    this.#keeper = this.#elect()
  }

  /** Lets time pass, and keeps only one of the leases alive. */
  pass(ms: number): void {
    for (const until = this.queue.now() + ms; this.queue.now() < until;) {
      const step = Math.min(until, this.queue.now() + TTL_MS / 3)
      this.queue.at(step, () => {})
      while (this.queue.step(step)) {}
      this.keep(ALIVE)
    }
  }

  keep(lease: number): void {
    this.#keeper.keepAlive({ reply() {} } as unknown as Source, 1, [lease])
  }

  get leases(): readonly number[] {
    return [...this.shard.view.leases.leases()].map(({ id }) => id)
  }
}

test('the lease of a dead process ends although the leader of its shard changes again and again', () => {
  const shift = new Shift()
  for (let changes = 0; changes < 5; changes++) {
    shift.pass(4000)
    shift.changeLeader()
  }
  expect(shift.leases).toEqual([ALIVE])
})

test('if a lease is extended after a pause and then the leader changes, the lease still lasts for its full time', () => {
  const shift = new Shift()
  shift.pass(4000)
  shift.changeLeader()
  shift.pass(4000)
  shift.changeLeader()
  const left = [...shift.shard.view.leases.leases()].map(({ leftMs }) => leftMs)
  expect(left[0]).toBeLessThan(TTL_MS)
  expect(left[1]).toBe(TTL_MS)
})

test('a new leader counts the time of a lease from the moment when it begins to lead', () => {
  const shift = new Shift()
  shift.changeLeader()
  shift.pass(TTL_MS - 1)
  expect(shift.leases).toEqual([DEAD, ALIVE])
  shift.pass(2)
  expect(shift.leases).toEqual([ALIVE])
})

test('a keep-alive counts, although it reaches a new leader before that has looked for leases', () => {
  const shift = new Shift()
  shift.pass(TTL_MS - 1500)
  shift.changeLeader()
  shift.keep(DEAD)
  shift.pass(TTL_MS - 1)
  expect(shift.leases).toEqual([DEAD, ALIVE])
})
