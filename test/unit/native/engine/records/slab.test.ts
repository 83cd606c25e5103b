import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { SlotSet } from '../../../../../src/native/engine/records/slab.ts'

const SLOTS = 100

test('a set of slots has exactly those that were added and not taken, and gives out the lowest first', async () => {
  await fc.assert(
    fc.property(fc.array(fc.option(fc.nat(SLOTS - 1), { freq: 3 }), { maxLength: 300, size: 'max' }), (steps) => {
      const set = new SlotSet(SLOTS)
      const taken: (number | undefined)[][] = []
      let model: number[] = []
      for (const slot of steps) {
        if (slot === null) taken.push([set.take(), model.shift()])
        else if (!model.includes(slot)) {
          set.add(slot)
          model = [...model, slot].sort((a, b) => a - b)
        }
      }
      expect(taken.filter(([actual, expected]) => actual !== expected)).toEqual([])
      expect(set.size).toBe(model.length)
      expect(Array.from({ length: SLOTS }, (_, slot) => slot).filter((slot) => set.has(slot))).toEqual(model)
    }),
  )
})
