import { expect, test } from 'vitest'
import { HeldLease } from '../../../src/call/held-lease.ts'

function leaseAtZero() {
  let now = 0
  const events: string[] = []
  const lease = new HeldLease(
    { now: () => now },
    { ttl: 1000, margin: 100, sentAt: 0, onEnd: () => events.push('end') },
  )
  lease.signal.addEventListener('abort', () => events.push('abort'))
  const isLostAt = (time: number): boolean => {
    now = time
    return lease.lost.aborted
  }
  return { lease, events, isLostAt }
}

test('a lease is lost a margin before its end, and a late answer does not bring it back', () => {
  const { lease, events, isLostAt } = leaseAtZero()
  expect([isLostAt(899), isLostAt(900)]).toEqual([false, true])
  lease.renewed(800)
  expect([isLostAt(901), lease.signal.reason.code, events]).toEqual([true, 'LEASE_LOST', ['end', 'abort']])
})

test('a renewal counts from the time when it was sent, and an older one shortens nothing', () => {
  const { lease, isLostAt } = leaseAtZero()
  isLostAt(800)
  lease.renewed(600)
  lease.renewed(300)
  expect([isLostAt(1499), isLostAt(1500)]).toEqual([false, true])
})

test("the renewer's renewals count with the same margin, and the renewer learns of answers and of the loss", () => {
  const { lease, isLostAt } = leaseAtZero()
  lease.renewals = { sentAt: 0, answeredAt: 0, renewerSentAt: 2000, isEnded: false }
  isLostAt(400)
  lease.renewed(300)
  expect([isLostAt(2899), isLostAt(2900)]).toEqual([false, true])
  expect(lease.renewals).toEqual({ sentAt: 300, answeredAt: 400, renewerSentAt: 2000, isEnded: true })
})

test('a lease that its holder has ended is never lost', () => {
  const { lease, events, isLostAt } = leaseAtZero()
  lease.end()
  lease.lose('has ended in the cluster')
  expect([isLostAt(5000), events]).toEqual([false, ['end']])
})
