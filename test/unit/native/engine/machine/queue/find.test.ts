import { expect, test } from 'vitest'
import { decodeCommandReply } from '../../../../../../src/native/format/command/command.ts'
import { LEVEL_0_2 } from '../../../../../../src/native/format/command/level.ts'
import { encodeFind } from '../../../../../../src/native/format/command/queue.ts'
import { bytes } from '../operations.ts'
import { QUEUE, redriving, rejecting, removing, TestShard } from './operations.ts'

const same = { deduplication: 'ann', windowMs: 1000 }

function find({ shard }: TestShard, name = 'ann'): number {
  return decodeCommandReply(shard.query(bytes((writer) => encodeFind(writer, QUEUE, name)))).revision
}

test('if several dead letters have the same deduplication id, a search finds the newest one, also on a replica that has loaded a snapshot', () => {
  const machine = new TestShard(LEVEL_0_2)
  const dead: number[] = []
  for (const payload of ['1', '2', '3']) {
    const id = machine.send(payload, same)
    machine.hold()
    machine.ok(rejecting(id))
    machine.pass(2000)
    dead.push(id)
    expect(find(machine)).toBe(id)
  }
  const copy = machine.copy()
  for (const each of [machine, copy]) {
    expect(find(each, 'bob')).toBe(0)
    each.ok(removing(dead[2] ?? 0))
    expect(find(each)).toBe(dead[1])
    each.ok(redriving(1))
    expect(find(each)).toBe(dead[0])
    each.ok(removing(dead[0] ?? 0))
    expect(find(each)).toBe(dead[1])
  }
})
