import { expect, test } from 'vitest'
import type { Link } from '../../../../../src/native/client/route/link.ts'
import { ShardRoute } from '../../../../../src/native/client/route/shard-route.ts'

function linkOf(node: string): Link {
  return { node, isOpen: true, isSilent: false } as unknown as Link
}

const newRoute = (): ShardRoute =>
  new ShardRoute(1, { guarantee: 'linearizable', shard: 0, ageMs: 0, durability: 'memory' })

test('if a node knows no leader, the client sends the operation to another node after a pause', () => {
  const route = newRoute()
  const open = [linkOf('n1'), linkOf('n2')]
  const links = { any: () => open.reverse()[0] }
  const first = route.linkAmong(links)
  route.nextPause({ next: () => 0, below: () => 0 })
  expect(route.linkAmong(links)).not.toBe(first)
})
