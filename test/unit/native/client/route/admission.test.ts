import { expect, test } from 'vitest'
import { KEEP_ALIVE } from '../../../../../src/native/client/lease/delegation.ts'
import { Admission } from '../../../../../src/native/client/route/admission.ts'
import { ASK } from '../../../../../src/native/client/route/body.ts'
import { Operation } from '../../../../../src/native/client/route/operation.ts'
import { EventQueue } from '../../../../../src/testing/simulation/world/event-queue.ts'

test('a driver that has too many calls under way still renews its leases', () => {
  const time = new EventQueue()
  const admission = new Admission({ clock: time, scheduler: time, late: () => {}, aborted: () => {} })
  const value = new Uint8Array(2 ** 20)
  for (let at = 0; at < 65; at++) admission.add(new Operation(ASK, { value }), 1000)
  expect(() => admission.admit(new Operation(ASK, {}), {})).toThrow(expect.objectContaining({ code: 'OVERLOADED' }))
  expect(() => admission.admit(new Operation(KEEP_ALIVE, {}), {})).not.toThrow()
})
