import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { Operation, type Verb } from '../../../../../src/native/client/route/operation.ts'
import { RequestTable } from '../../../../../src/native/client/route/request-table.ts'

const VERB: Verb<unknown> = { operation: 1, isWrite: false, encode() {}, decode: () => undefined }

function addTo(table: RequestTable): Operation<unknown> {
  const operation = new Operation(VERB, {})
  operation.send({ forget() {}, flush() {} }, table.nextId())
  table.add(operation)
  return operation
}

describe('a request table', () => {
  test('a request table finds exactly the operations under way, in whatever order they begin and end', async () => {
    const steps = fc.array(fc.oneof(fc.constant('add' as const), fc.nat(2000)), { maxLength: 3000 })
    await fc.assert(
      fc.property(steps, (all) => {
        const table = new RequestTable()
        const model = new Map<number, Operation<unknown>>()
        const ids: number[] = []
        const wrong: number[] = []
        for (const step of all) {
          if (step === 'add') {
            const operation = addTo(table)
            if (model.has(operation.requestId)) wrong.push(operation.requestId)
            model.set(operation.requestId, operation)
            ids.push(operation.requestId)
          } else {
            const id = ids[step % Math.max(1, ids.length)] ?? step
            if (table.get(id) !== model.get(id)) wrong.push(id)
            table.delete(id)
            model.delete(id)
          }
        }
        expect(wrong).toEqual([])
        expect(table.calls).toBe(model.size)
        expect(new Set(table.all())).toEqual(new Set(model.values()))
      }),
      { numRuns: 30 },
    )
  })

  test('a late reply is never taken for the reply to another operation, even if one operation is under way while thousands begin and end', () => {
    const table = new RequestTable()
    const straggler = addTo(table)
    let last = 0
    for (let round = 0; round < 10_000; round++) {
      const operation = addTo(table)
      expect(table.get(last)).toBe(undefined)
      last = operation.requestId
      table.delete(last)
    }
    expect(table.get(straggler.requestId)).toBe(straggler)
    expect(table.calls).toBe(1)
  })
})
