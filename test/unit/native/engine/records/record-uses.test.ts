import { expect, test } from 'vitest'
import { RecordStore } from '../../../../../src/native/engine/records/record-store.ts'
import { RecordUses } from '../../../../../src/native/engine/records/record-uses.ts'

function storeOf(revisions: readonly number[]): RecordStore {
  const records = new RecordStore()
  for (const revision of revisions) {
    const record = records.add()
    records.setValue(record, 0, 1)
    records.setRevision(record, revision)
  }
  return records
}

test('records that nobody has used come first, in the order of their writes', () => {
  const records = storeOf([50, 10, 70, 30, 20, 60, 40, 80])
  const uses = new RecordUses(records)
  uses.use(4, 100)
  records.remove(7)
  uses.advance()
  uses.use(1, 101)
  uses.forget(6)
  expect([...uses].map(String)).toEqual(['3,30', '0,50', '5,60', '2,70', '4,100', '1,101'])
})

test('a large table gets its order in several steps, and names old records from the first one on', () => {
  const uses = new RecordUses(storeOf(Array.from({ length: 5000 }, (_, at) => (at === 4999 ? 1 : 2 + at))))
  const oldest = [1, 2].map(() => {
    uses.advance()
    const [first] = uses
    return first
  })
  expect(oldest.map(String)).toEqual(['0,2', '4999,1'])
})
