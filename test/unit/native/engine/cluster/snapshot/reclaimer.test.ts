import { expect, test, vi } from 'vitest'
import { SeededRandom } from '../../../../../../src/base/random.ts'
import { footprintOf, Reclaimer } from '../../../../../../src/native/engine/cluster/snapshot/reclaimer.ts'
import { ImageFiles } from '../../../../../../src/native/engine/host/cold/image-files.ts'
import { VirtualDisk } from '../../../../../../src/testing/simulation/world/disk.ts'

test('a node with room keeps its images until it has loaded them, although its cold files have gaps', () => {
  let now = 0
  const clock = { now: () => now, wallTime: () => now }
  const images = new ImageFiles(new VirtualDisk({ random: new SeededRandom(1) }), { clock, scheduler: { defer() {} } })
  vi.spyOn(images.cold, 'gapBytes', 'get').mockReturnValue(5000)
  const compact = vi.spyOn(images, 'compact')
  const log = { loggedBytes: 0, stagedBytes: 0, usedBytes: 0, isBlocked: false, claim: () => true, shrink() {} }
  const reclaimer = new Reclaimer(clock, log, 1000, images)
  const review = (isWell: boolean): void => {
    const holdings = [{ dataBytes: 9000, saved: { bytes: 9000, dataBytes: 9000 }, isWell, isSaving: false, save() {} }]
    reclaimer.review(holdings, { ...footprintOf(holdings), roomBytes: 1e9, spareBytes: 1e9 })
    now += 5000
  }
  for (let times = 0; times < 3; times++) review(false)
  expect(compact).not.toHaveBeenCalled()
  review(true)
  expect(compact).toHaveBeenCalledOnce()
})
