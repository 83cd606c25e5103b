import { expect, test } from 'vitest'
import { ActorCall } from '../../../../../src/api/actor/process/call.ts'
import { EntityCall } from '../../../../../src/api/entity/call/call.ts'
import type { Millis, TimePorts } from '../../../../../src/base/time.ts'
import { Deadlines } from '../../../../../src/call/deadlines.ts'
import { Operation } from '../../../../../src/native/client/route/operation.ts'

const VERB = { operation: 0, isWrite: false, encode: () => {}, decode: () => undefined }

/** An event loop whose phases the test runs: first timers, then input, then deferred tasks. */
class Loop {
  time: Millis = 0
  timers: (() => void)[] = []
  deferred: (() => void)[] = []
  readonly now = (): Millis => this.time
  readonly wallTime = (): Millis => this.time

  at(_: Millis, task: () => void): { cancel: () => void } {
    this.timers.push(task)
    return { cancel: () => {} }
  }

  defer(task: () => void): void {
    this.deferred.push(task)
  }
}

function run(tasks: (() => void)[]): void {
  for (const task of tasks.splice(0)) task()
}

test('after the event loop was blocked, replies that have arrived are read before calls time out', () => {
  const loop = new Loop()
  const late: unknown[] = []
  const deadlines: Deadlines<Operation<unknown>> = new Deadlines({ clock: loop, scheduler: loop }, (operation) => {
    deadlines.remove(operation)
    late.push(operation)
  })
  const operations = [1, 2].map(() => new Operation(VERB, {}))
  for (const operation of operations) deadlines.add(operation, 1000)
  loop.time = 1500
  run(loop.timers)
  run(loop.deferred)
  expect(late).toEqual([])
  const [answered, unanswered] = operations
  if (answered !== undefined) deadlines.remove(answered)
  run(loop.timers)
  expect(late).toEqual([])
  run(loop.deferred)
  expect(late).toEqual([unanswered])
})

/** Makes a list of waits, and returns a function that adds a wait of 1000 ms. */
type List = (ports: TimePorts, late: () => void) => () => void

const LISTS: Readonly<Record<string, List>> = {
  maps(ports, late) {
    const list: Deadlines<Operation<unknown>> = new Deadlines(ports, (operation) => {
      list.remove(operation)
      late()
    })
    return () => list.add(new Operation(VERB, {}), 1000)
  },
  actors(ports, late) {
    const list = new Deadlines<ActorCall>(ports, (call) => call.fail('late'))
    return () => new ActorCall('get', [], () => {}, late).waitIn(list, 1000)
  },
  entities(ports, late) {
    const list = new Deadlines<EntityCall>(ports, late)
    return () => {
      const call = new EntityCall({ parts: ports } as never, {} as never, { timeout: 1000 })
      list.add(call, call.timeout, call.madeAt)
    }
  },
}

test.each(Object.entries(LISTS))(
  'calls of %s outlast a block that begins after the timer of an older call',
  (_, list) => {
    const loop = new Loop()
    let lateCalls = 0
    const add = list({ clock: loop, scheduler: loop }, () => lateCalls++)
    add()
    loop.time = 900
    add()
    loop.time = 1000
    run(loop.timers)
    // A handler of input computes beyond the second deadline.
    loop.time = 3000
    run(loop.deferred)
    expect(lateCalls).toBe(1)
    run(loop.timers)
    run(loop.timers)
    run(loop.deferred)
    expect(lateCalls).toBe(2)
  },
)
