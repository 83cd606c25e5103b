/** Nodes in zones, for the tests of planners. */

import * as fc from 'fast-check'
import type { NodeId } from '../../../../../src/base/identity.ts'
import type { Zones } from '../../../../../src/native/format/sharding/zones.ts'

export interface Layout {
  readonly nodes: readonly NodeId[]
  readonly zones: Zones
}

/** Reads names such as `a1 a2 b1`, whose letters are their zones. A node whose name begins with `x` has no zone. */
export function layoutOf(names: string): Layout {
  const nodes = names.split(' ') as NodeId[]
  return { nodes, zones: new Map(nodes.flatMap((node) => (node.startsWith('x') ? [] : [[node, node.charAt(0)]]))) }
}

/** Draws nodes in up to five zones of any sizes, some of them without a zone. */
export function layouts(minLength: number, maxLength: number): fc.Arbitrary<Layout> {
  return fc
    .subarray('abcdex'.split(''), { minLength: 1 })
    .chain((letters) => fc.array(fc.constantFrom(...letters), { minLength, maxLength, size: 'max' }))
    .map((letters) => layoutOf(letters.map((letter, at) => `${letter}${at}`).join(' ')))
}
