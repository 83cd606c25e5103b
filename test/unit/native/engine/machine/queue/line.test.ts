import * as fc from 'fast-check'
import { expect, test } from 'vitest'
import { Lines } from '../../../../../../src/native/engine/machine/queue/line.ts'

test('the first item of the list is the one with the lowest rank, in whatever order items were added', {
  tags: 'long',
}, async () => {
  const change = fc.record({ node: fc.nat(29), rank: fc.nat(1000), line: fc.nat(2) })
  await fc.assert(
    fc.property(fc.array(change, { maxLength: 200, size: 'max' }), (changes) => {
      const lines = new Lines()
      lines.growLines(1)
      lines.growLines(3)
      const models = [new Map<number, number>(), new Map<number, number>(), new Map<number, number>()]
      for (const { node, rank, line } of changes) {
        const present = models.findIndex((model) => model.delete(node))
        if (present !== -1) lines.remove(present, node)
        else if (![...(models[line]?.values() ?? [])].includes(rank)) {
          lines.insert(line, node, rank)
          models[line]?.set(node, rank)
        }
        for (const [number, model] of models.entries()) {
          const [first] = [...model].sort(([, a], [, b]) => a - b)
          expect(lines.first(number)).toBe(first?.[0] ?? -1)
          expect(lines.isEmpty(number)).toBe(model.size === 0)
        }
      }
    }),
  )
})
