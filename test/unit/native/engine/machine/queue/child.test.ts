import { describe, expect, test } from 'vitest'
import { ValueCodec } from '../../../../../../src/base/value/codec.ts'
import type { IfDead } from '../../../../../../src/contract/contract.ts'
import { headerOf } from '../../../../../../src/contract/convention/flow.ts'
import { decodeOutcomes, encodeOutcomesQuery } from '../../../../../../src/native/format/command/child-loss.ts'
import { LEVEL_0_2 } from '../../../../../../src/native/format/command/level.ts'
import {
  decodeChildren,
  encodeArrive,
  encodeChildrenQuery,
  encodeContent,
  encodeFlowHead,
  encodeMove,
  encodeResult,
  QUEUE_COMMAND,
} from '../../../../../../src/native/format/command/queue.ts'
import { bytes, command } from '../operations.ts'
import {
  acknowledging,
  type Content,
  configuring,
  outgoing,
  purging,
  QUEUE,
  redriving,
  rejecting,
  removing,
  sending,
  TestShard,
  text,
} from './operations.ts'

const starting = (name: string, children: number) =>
  command(QUEUE_COMMAND.startFlow, (writer) => {
    encodeFlowHead(writer, QUEUE, name, children)
    encodeContent(writer, outgoing(name, { priority: 9 }))
  })
const arriving = (flow: string, child: number, result: string) =>
  command(QUEUE_COMMAND.arrive, (writer) => encodeArrive(writer, { queue: QUEUE, flow, child }, text(result)))
const headersOf = (flow: string, child: number) => ({
  'troupe-parent': headerOf({ shard: 0, queue: QUEUE, flow, child }),
})
const child = (flow: string, number: number, content: Content = {}) =>
  sending(`child ${number}`, { headers: headersOf(flow, number), ...content })
const childrenOf = (machine: TestShard, id: number) =>
  decodeChildren(machine.shard.query(bytes((writer) => encodeChildrenQuery(writer, { queue: QUEUE, id }, 0))).slice())
    ?.results
const codec = new ValueCodec()

/** A flow with one child. The test then ends the child in some way. */
function scene(content: Content = {}): { machine: TestShard; flow: number; child: number } {
  const machine = new TestShard(LEVEL_0_2)
  const flow = machine.ok(starting('f\x007', 1))
  return { machine, flow, child: machine.ok(child('f\x007', 0, content)) }
}

/** The results of a flow after all emitted commands were executed; undefined if the flow is not delivered. */
function outcomeOf({ machine, flow }: { machine: TestShard; flow: number }): readonly unknown[] | undefined {
  machine.carry()
  const results = childrenOf(machine, flow) ?? []
  return machine.hold()?.id === flow ? results.map((result) => codec.decode(result ?? text(''))) : undefined
}

describe('flows whose children end without a result', () => {
  test('a flow is delivered although its child was removed before it was done', () => {
    const { machine, flow, child: id } = scene()
    machine.ok(removing(id))
    expect(outcomeOf({ machine, flow })).toEqual([undefined])
  })

  test('a flow waits while its child is a dead letter, and is delivered when the dead letter is purged', () => {
    const { machine, flow, child: id } = scene()
    machine.ok(rejecting(id))
    machine.carry()
    expect(machine.stats().delayed).toBe(1)
    machine.ok(purging('dead', 1))
    expect(outcomeOf({ machine, flow })).toEqual([undefined])
  })

  test('a flow is delivered if its child expires, or is deleted as a dead letter after `deadKeepMs`', () => {
    const expired = scene({ expires: 1_000_000, isExpiresRelative: true })
    expired.machine.pass(2000)
    expect(outcomeOf(expired)).toEqual([undefined])
    const kept = scene()
    kept.machine.ok(configuring({ deadKeepMs: 1000 }))
    kept.machine.ok(rejecting(kept.child))
    kept.machine.pass(2000)
    expect(outcomeOf(kept)).toEqual([undefined])
  })

  test('if the child of a flow is a duplicate of a finished message, the flow gets the result of that message', () => {
    const machine = new TestShard(LEVEL_0_2)
    const same = { deduplication: 'cover', windowMs: 60_000 }
    const earlier = machine.send('cover', same)
    machine.ok(
      command(QUEUE_COMMAND.result, (to) => encodeResult(to, { queue: QUEUE, id: earlier }, 60_000, text('c'))),
    )
    machine.ok(acknowledging(earlier))
    const flow = machine.ok(starting('f\x007', 1))
    expect(machine.do(child('f\x007', 0, same))).toEqual([{ status: 'duplicate', revision: earlier }])
    machine.carry()
    expect(childrenOf(machine, flow)).toEqual([text('c')])
    expect(machine.hold()?.id).toBe(flow)
  })

  test.each(['drop', 'replace', 'debounce', 'requeue'] as const)(
    "if another message takes the place of a flow's child with `%s`, the flow waits for that message",
    (mode) => {
      const machine = new TestShard(LEVEL_0_2)
      const same = { deduplication: 'cover', mode, windowMs: 1 }
      const flow = machine.ok(starting('f\x007', 2))
      const cover = machine.ok(child('f\x007', 0, same))
      machine.do(child('f\x007', 1, same))
      machine.do(sending('newest cover', same))
      machine.carry()
      const copy = machine.copy()
      expect(copy.shard.digest()).toBe(machine.shard.digest())
      for (const each of [machine, copy]) {
        expect(childrenOf(each, flow)).toEqual([undefined, undefined])
        const held = each.hold()
        each.ok(acknowledging(held?.id ?? 0))
        // The worker reports the end of the dead letter to the flow that the message's header names.
        if (mode === 'drop' || mode === 'requeue') each.ok(arriving('f\x007', 0, 'a'))
        each.carry()
        expect(each.hold()?.id).toBe(flow)
        expect(each.inspect(cover)?.state).toBeUndefined()
      }
    },
  )
})

describe('flows whose children become dead letters', () => {
  const outcomesOf = (machine: TestShard, id: number) =>
    decodeOutcomes(machine.shard.query(bytes((to) => encodeOutcomesQuery(to, { queue: QUEUE, id }, 0))).slice())
      ?.outcomes
  const begin = (ifDead: IfDead) => {
    const machine = new TestShard(LEVEL_0_2)
    const flow = machine.ok(starting('f\x007', 2))
    const named = headerOf({ shard: 0, queue: QUEUE, flow: 'f\x007', child: 0, ifDead })
    const id = machine.ok(sending('child', { headers: { 'troupe-parent': named } }))
    machine.ok(rejecting(id, 'no ink'))
    machine.carry()
    return { machine, flow, id }
  }

  test('with `ifDead: continue`, a flow is delivered without its dead child, and knows the error of the child, even after a snapshot', () => {
    const { machine, flow, id } = begin('continue')
    const copy = machine.copy()
    expect(copy.shard.digest()).toBe(machine.shard.digest())
    for (const each of [machine, copy]) {
      expect(each.hold()).toBeUndefined()
      expect(each.ok(arriving('f\x007', 1, 'b'))).toBe(0)
      // The flow has continued, so what happens to the dead letter changes nothing.
      each.ok(purging('dead', 1))
      each.carry()
      const loss = { shard: 0, queue: QUEUE, id, death: 'rejected', error: text('no ink') }
      expect(outcomesOf(each, flow)).toEqual([loss, text('b')])
      expect(each.hold()?.id).toBe(flow)
    }
  })

  test('with `ifDead: fail`, a flow becomes a dead letter together with its child, and waits for the child again when the flow is redriven', () => {
    const { machine, flow, id } = begin('fail')
    const { message } = JSON.parse(new TextDecoder().decode(machine.inspect(flow)?.lastError)) as { message: string }
    expect(message).toBe(`its child 0.${id} of queue '${QUEUE}' is a dead letter (rejected): no ink`)
    expect(machine.inspect(flow)).toMatchObject({ death: 'rejected', attempts: 0 })
    machine.ok(redriving())
    machine.ok(arriving('f\x007', 1, 'b'))
    expect(machine.work()).toHaveLength(1)
    machine.ok(arriving('f\x007', 0, 'a'))
    expect(machine.work()).toEqual(['f\x007'])
  })
})

describe('a flow', () => {
  test('once a flow has ended, a flow of the same name can be sent, and ignores the children of the earlier one', () => {
    const machine = new TestShard(LEVEL_0_2)
    const first = machine.ok(starting('f\x001', 1))
    expect(machine.do(starting('f\x002', 1))).toEqual([{ status: 'conflict', revision: first }])
    machine.ok(removing(first))
    machine.ok(starting('f\x002', 1))
    expect(machine.do(arriving('f\x001', 0, 'late'))).toMatchObject([{ status: 'absent' }])
    expect(machine.hold()).toBeUndefined()
    expect(machine.ok(arriving('f\x002', 0, 'a'))).toBe(0)
    expect(machine.work()).toEqual(['f\x002'])
  })

  test('a flow cannot be moved while it waits for its children', () => {
    const { machine, flow } = scene()
    const moving = command(QUEUE_COMMAND.move, (writer) => encodeMove(writer, { queue: QUEUE, id: flow }, '', 1))
    expect(machine.do(moving)[0]?.status).toBe('absent')
    expect(machine.work()).toHaveLength(1)
    machine.ok(arriving('f\x007', 0, 'a'))
    expect(machine.do(moving)[0]?.status).toBe('ok')
  })
})

test('until all nodes support command level 3, a flow does not learn that its child was removed if the child still waited for another message', () => {
  const machine = new TestShard(2)
  const following: Content = { deduplication: 'd', mode: 'requeue' }
  const id = machine.send('first', following)
  expect(machine.do(child('f', 0, following))[0]?.status).toBe('duplicate')
  machine.ok(removing(id))
  expect([...machine.shard.view.outbox.lanes()]).toEqual([])
})
