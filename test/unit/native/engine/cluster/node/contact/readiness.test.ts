import { expect, test } from 'vitest'
import type { NodeId } from '../../../../../../../src/base/identity.ts'
import { READY, Readiness } from '../../../../../../../src/native/engine/cluster/node/contact/readiness.ts'

const [N1, N2] = ['n1', 'n2'] as [NodeId, NodeId]

/** The readiness of n1, whose reports reach the readiness of n2. */
function connected(): { readonly own: Readiness; readonly peer: Readiness } {
  const peer = new Readiness({ sendFrame: () => true })
  const own = new Readiness({
    sendFrame(_, frame) {
      peer.received(N1, frame)
      return true
    },
  })
  own.trusted(N2)
  return { own, peer }
}

test('a node tells each peer repeatedly that it is ready to lead, because a peer ignores this until it has accepted the data directory of the node', () => {
  const { own, peer } = connected()
  own.report({ isReady: true, isCurrent: false })
  peer.trusted(N1)
  expect(peer.isReady(N1)).toBe(false)
  own.report({ isReady: true, isCurrent: false })
  expect(peer.isReady(N1)).toBe(true)
})

test('a node reports that it is not ready when it meets a peer, and reports again at each review', () => {
  const told: unknown[] = []
  const readiness = new Readiness({ sendFrame: (_, frame) => told.push(frame[1]) > 0 })
  readiness.trusted(N2)
  readiness.report({ isReady: true, isCurrent: false })
  readiness.report({ isReady: true, isCurrent: false })
  expect(told).toEqual([0, READY, READY])
})

test('a node that has once caught up says so from then on, also while it is not ready', () => {
  const { own, peer } = connected()
  peer.trusted(N1)
  const reports = [false, true, false].map((isCurrent) => {
    own.report({ isReady: false, isCurrent })
    return [own.hasCaughtUp(), peer.hasCaughtUp(N1), peer.isReady(N1)]
  })
  expect(reports).toEqual([
    [false, false, false],
    [true, true, false],
    [true, true, false],
  ])
})
