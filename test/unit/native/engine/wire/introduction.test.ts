import { expect, test } from 'vitest'
import { ByteReader, ByteWriter } from '../../../../../src/base/binary/bytes.ts'
import type { GroupId } from '../../../../../src/base/identity.ts'
import { readIntroduction, writeIntroduction } from '../../../../../src/native/engine/wire/introduction.ts'
import { listOf } from '../../../../../src/native/engine/wire/member.ts'

const member = (node: string) => ({ node, directory: `directory of ${node}`, address: `${node}:7400` })
const introduction = {
  self: member('n1'),
  founders: [member('n1'), member('n2')],
  founded: true,
  expected: 2,
  shards: 16,
  levels: { own: 3, agreed: 2 },
  past: { generation: 7, starts: [5, 6], isOutdated: true, isReceiverOutdated: false },
}

function written(): Uint8Array {
  const writer = new ByteWriter()
  writeIntroduction(writer, introduction)
  return writer.copy()
}

test('the message with which a node introduces itself is unchanged after encoding and decoding', () => {
  expect(readIntroduction(new ByteReader(written()))).toEqual(introduction)
})

test('a node that introduces itself to another can name the Raft groups whose entries its disk has lost', () => {
  const writer = new ByteWriter()
  writeIntroduction(writer, { ...introduction, damaged: [3 as GroupId, 4 as GroupId] })
  const read = readIntroduction(new ByteReader(writer.copy()))
  expect([read.damaged, read.members]).toEqual([[3, 4], listOf(introduction.founders)])
})
