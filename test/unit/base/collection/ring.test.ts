import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { Ring } from '../../../../src/base/collection/ring.ts'

describe('Ring', () => {
  test('a ring buffer behaves like a queue that refuses items beyond its capacity', async () => {
    const steps = fc.array(fc.oneof(fc.nat(), fc.constant('shift' as const)), { maxLength: 200 })
    await fc.assert(
      fc.property(fc.integer({ min: 1, max: 40 }), steps, (capacity, taken) => {
        const ring = new Ring<number>(capacity)
        const model: number[] = []
        for (const step of taken) {
          const did = step === 'shift' ? ring.shift() : ring.push(step)
          expect(did).toBe(step === 'shift' ? model.shift() : model.length < capacity && model.push(step) > 0)
          expect([ring.length, ring.isFull]).toEqual([model.length, model.length === capacity])
          expect(Array.from({ length: ring.length + 1 }, (_, at) => ring.at(at))).toEqual([...model, undefined])
        }
      }),
    )
  })
})
