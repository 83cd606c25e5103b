import { expect, test } from 'vitest'
import type { Link } from '../../../../../src/native/client/route/link.ts'
import type { Operation } from '../../../../../src/native/client/route/operation.ts'
import { ShardRoute } from '../../../../../src/native/client/route/shard-route.ts'

function linkOf(node: string): Link {
  const answered = new Set<number>()
  const awaits = (id: number): boolean => !answered.has(id)
  const forget = (id: number): void => void answered.add(id)
  return { node, isOpen: true, isSilent: false, awaits, forget } as unknown as Link
}

const newRoute = (): ShardRoute =>
  new ShardRoute(1, { guarantee: 'linearizable', shard: 0, ageMs: 0, durability: 'memory' })

test('if a client has sent writes through another node, it sends later ones to the leader directly only when the earlier ones are answered', () => {
  const route = newRoute()
  const open = [linkOf('n1'), linkOf('n2')]
  const links = { any: () => open.reverse()[0] }
  const write = (number: number): Operation<unknown> =>
    ({ verb: { isWrite: true }, number, requestId: number }) as unknown as Operation<unknown>
  const detour = route.linkFor(write(1), links)
  expect(route.linkFor(write(1), links)).toBe(detour)
  if (detour === undefined) throw new Error('a link is open')
  route.sent(write(1), detour)
  route.link = linkOf('n3')
  expect(route.linkFor(write(2), links)).toBeUndefined()
  detour.forget(1)
  expect(route.linkFor(write(2), links)).toBe(route.link)
})

test('if a node knows no leader, the client sends the operation to another node after a pause', () => {
  const route = newRoute()
  const open = [linkOf('n1'), linkOf('n2')]
  const links = { any: () => open.reverse()[0] }
  const read = { verb: { isWrite: false }, link: undefined } as unknown as Operation<unknown>
  const first = route.linkFor(read, links)
  route.nextPause({ next: () => 0, below: () => 0 })
  expect(route.linkFor(read, links)).not.toBe(first)
})
