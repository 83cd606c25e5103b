import { expect, test } from 'vitest'
import type { NodeId } from '../../../../../../src/base/identity.ts'
import { Absences } from '../../../../../../src/native/engine/cluster/member/absences.ts'

const NODE = 'n2' as NodeId
const HOUR_MS = 3_600_000

test('a node that was suspended itself does not count that time as an absence of the other nodes', () => {
  const absences = new Absences()
  let isAlive = true
  const pass = (from: number, until: number): void => {
    for (let now = from; now <= until; now += 1000) absences.review([NODE], () => isAlive, now)
  }
  pass(0, 5000)
  isAlive = false
  pass(6000, 36_000)
  expect([absences.isAway(NODE), absences.silentMs(NODE, 36_000)]).toEqual([true, 30_000])
  pass(HOUR_MS, HOUR_MS + 20_000)
  expect([absences.isAway(NODE), absences.silentMs(NODE, HOUR_MS + 20_000)]).toEqual([true, 20_000])
})
