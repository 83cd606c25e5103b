import { expect, test } from 'vitest'
import type { NodeId } from '../../../../../../../src/base/identity.ts'
import { READY, Readiness } from '../../../../../../../src/native/engine/cluster/node/contact/readiness.ts'

const [N1, N2] = ['n1', 'n2'] as [NodeId, NodeId]

/** The readiness of n1, whose reports reach the readiness of n2. */
function connected(): { readonly own: Readiness; readonly peer: Readiness } {
  const peer = new Readiness(() => {})
  const own = new Readiness((_, report) => peer.heard(N1, report))
  own.met(N2, true)
  return { own, peer }
}

test('a node tells each peer repeatedly that it is ready to lead, because a peer ignores this until it has accepted the data directory of the node', () => {
  const { own, peer } = connected()
  own.review(true, () => false)
  peer.met(N1, true)
  expect(peer.isReady(N1)).toBe(false)
  own.review(true, () => false)
  expect(peer.isReady(N1)).toBe(true)
})

test('a node reports that it is not ready when it meets a peer, and reports again at each review', () => {
  const told: number[] = []
  const readiness = new Readiness((_, report) => told.push(report))
  readiness.met(N2, true)
  readiness.review(true, () => false)
  readiness.review(true, () => false)
  expect(told).toEqual([0, READY, READY])
})

test('a node that has once caught up says so from then on, also while it is not ready', () => {
  const { own, peer } = connected()
  peer.met(N1, true)
  const reports = [false, true, false].map((isCurrent) => {
    own.review(false, () => isCurrent)
    return [own.hasCaughtUp(), peer.hasCaughtUp(N1), peer.isReady(N1)]
  })
  expect(reports).toEqual([
    [false, false, false],
    [true, true, false],
    [true, true, false],
  ])
})
