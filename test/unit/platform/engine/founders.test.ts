import { expect, test } from 'vitest'
import { foundersOf } from '../../../../src/platform/engine/founders.ts'

const pod = (ordinal: number): string => `shop-2-${ordinal}.peers.prod.svc:7400`
const FIRST = [pod(0), pod(1), pod(2), 'peers.prod.svc:7400']

test('a pod that `join` names founds a cluster, and a later pod of its set only joins', () => {
  expect([0, 2, 3, 10].map((ordinal) => foundersOf(pod(ordinal), FIRST, 3))).toEqual([3, 3, 0, 0])
})

test.each([
  ['only a service', pod(3), ['peers.prod.svc:7400'], 3],
  ['too few pods for a cluster', pod(3), FIRST, 5],
  ['the pods of another set', 'cart-3.peers.prod.svc:7400', FIRST, 3],
  ['IP addresses', '10.0.0.4:7400', ['10.0.0.1:7400', '10.0.0.2:7400', '10.0.0.3:7400'], 3],
  ['the first pods, while one founder is enough', pod(3), FIRST, 1],
])('`founders` stays as it is if `join` names %s', (_, address, join, founders) => {
  expect(foundersOf(address, join, founders)).toBe(founders)
})

test('without `founders`, only the nodes in `join` found a cluster', () => {
  expect([foundersOf(pod(0), FIRST, undefined), foundersOf('a:1', FIRST, undefined)]).toEqual([undefined, 0])
})
