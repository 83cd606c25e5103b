import { describe, expect, test } from 'vitest'
import {
  decodeChildren,
  encodeArrive,
  encodeChildrenQuery,
  encodeContent,
  encodeFlowHead,
  QUEUE_COMMAND,
} from '../../../../../../src/native/format/command/queue.ts'
import { bytes, command } from '../operations.ts'
import { acknowledging, type Content, outgoing, QUEUE, redriving, TestShard, text, textOf } from './operations.ts'

describe('a flow', () => {
  const flow = (name: string, children: number, content: Content = {}) =>
    command(QUEUE_COMMAND.sendFlow, (writer) => {
      encodeFlowHead(writer, QUEUE, name, children)
      encodeContent(writer, outgoing(name, content))
    })
  const arriving = (name: string, child: number, result: string) =>
    command(QUEUE_COMMAND.arrive, (writer) => encodeArrive(writer, { queue: QUEUE, flow: name, child }, text(result)))
  const children = (machine: TestShard, id: number, from = 0) =>
    decodeChildren(
      machine.shard.query(bytes((writer) => encodeChildrenQuery(writer, { queue: QUEUE, id }, from))).slice(),
    )

  test('a flow waits for each of its children, even after a snapshot, and then has their results', () => {
    const machine = new TestShard()
    const id = machine.ok(flow('f', 3))
    expect(machine.ok(arriving('f', 2, 'c'))).toBe(2)
    expect(machine.ok(arriving('f', 2, 'again'))).toBe(2)
    expect(machine.ok(arriving('f', 3, 'of another flow'))).toBe(2)
    expect(machine.do(flow('f', 3))).toEqual([{ status: 'duplicate', revision: id }])
    const copy = machine.copy()
    for (const one of [machine, copy]) {
      expect(one.ok(arriving('f', 0, 'a'))).toBe(1)
      one.pass(10_000_000)
      expect(one.hold()).toBeUndefined()
      expect(one.ok(arriving('f', 1, 'b'))).toBe(0)
      expect(children(one, id)?.results.map(textOf)).toEqual(['a', 'b', 'c'])
      expect(children(one, id, 2)).toMatchObject({ count: 3, results: [text('c')] })
      expect(one.work()).toEqual(['f'])
      expect(one.do(arriving('f', 1, 'late'))[0]?.status).toBe('absent')
      expect(children(one, id)).toBeUndefined()
    }
    expect(copy.shard.digest()).toBe(machine.shard.digest())
  })

  test('a flow with large results is restored from a snapshot with frames below 2 MiB', () => {
    const machine = new TestShard()
    const id = machine.ok(flow('f', 1000))
    for (let child = 0; child < 40; child++) machine.ok(arriving('f', child, `${child}`.padEnd(65_536, '.')))
    const frozen = machine.shard.freeze()
    const lengths = Array.from(frozen.chunks(), ({ length }) => length)
    frozen.release()
    expect(Math.max(...lengths)).toBeLessThan(2 ** 21)
    const copy = machine.copy()
    expect(copy.shard.digest()).toBe(machine.shard.digest())
    for (const child of [0, 39]) expect(textOf(children(copy, id, child)?.results[0])).toMatch(`${child}.`)
    expect(copy.ok(arriving('f', 39, 'again'))).toBe(960)
    expect(copy.ok(arriving('f', 40, 'new'))).toBe(959)
  })

  test('with the deduplication mode `requeue`, a duplicate of a flow is dropped, and not sent after the first one', () => {
    const machine = new TestShard()
    const following = { deduplication: 'report', mode: 'requeue' as const }
    const june = machine.ok(flow('june', 1, following))
    machine.do(flow('july', 1, following))
    machine.ok(acknowledging(june))
    expect(machine.stats()).toMatchObject({ waiting: 0, delayed: 0 })
  })

  test('if two flows have had the same name, the end of the first does not free the name that the second has', () => {
    const machine = new TestShard()
    const following = { deduplication: 'report', mode: 'requeue' as const }
    const june = machine.ok(flow('june', 1, following))
    machine.do(flow('july', 1, following))
    const july = machine.ok(flow('july', 1))
    machine.ok(acknowledging(june))
    machine.ok(acknowledging(july))
    const copy = machine.copy()
    expect(copy.do(flow('july', 1))).toEqual(machine.do(flow('july', 1)))
    expect(copy.shard.digest()).toBe(machine.shard.digest())
  })

  test('when a flow whose `ttl` is over is redriven, it waits for its children again, unless they are done', () => {
    const machine = new TestShard()
    machine.ok(flow('f', 2, { expires: 5_000_000, isExpiresRelative: true }))
    machine.ok(flow('g', 1, { expires: 5_000_000, isExpiresRelative: true }))
    machine.pass(5000)
    expect(machine.stats()).toMatchObject({ delayed: 0, dead: 2 })
    machine.ok(arriving('f', 0, 'a'))
    machine.ok(arriving('g', 0, 'a'))
    expect(machine.stats().dead).toBe(2)
    machine.ok(redriving())
    expect(machine.work()).toEqual(['g'])
    machine.ok(arriving('f', 1, 'b'))
    expect(machine.work()).toEqual(['f'])
  })

  test('a flow must have a name and 1 to 1000 children', () => {
    const machine = new TestShard()
    for (const wrong of [flow('', 1), flow('f', 0), flow('f', 1001)]) {
      expect(machine.do(wrong)[0]?.status).toBe('malformed')
    }
    expect(machine.stats().delayed).toBe(0)
  })
})
