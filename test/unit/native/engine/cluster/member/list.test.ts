import { expect, test } from 'vitest'
import { withCopies, withDeparture } from '../../../../../../src/native/engine/cluster/member/list.ts'
import { listOf } from '../../../../../../src/native/engine/wire/member.ts'

const list = listOf(
  ['a', 'b', 'c'].map((node) => ({ node, directory: `directory of ${node}`, address: `${node}:7400` })),
)

test('a node can raise the number of copies, but cannot lower it', () => {
  const raised = withCopies(list, 5) ?? list
  expect(raised.copies).toBe(5)
  expect(withCopies(raised, 3)).toBeUndefined()
})

test('an operator can replace a node that is being removed, but a removal does not undo a replacement', () => {
  const replaced = withDeparture(withDeparture(list, 'c', 'removed') ?? list, 'c', 'replaced') ?? list
  expect(replaced.members.map(({ state }) => state)).toEqual(['voter', 'voter', 'replaced'])
  expect(withDeparture(replaced, 'c', 'removed')).toBeUndefined()
})
