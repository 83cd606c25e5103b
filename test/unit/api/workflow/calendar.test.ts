/** The engine's calendar jumps, while the clocks of the programs do not. */

import { expect, test, vi } from 'vitest'
import { defineWorkflow, type WorkflowRun } from '../../../../src/entry/index.ts'
import { HOUR, Stage, statesOf } from './stage.ts'

test.each(['its message', 'a takeover'])(
  'a program that has missed a jump ahead postpones no alarm at %s',
  async (at) => {
    const stage = new Stage()
    const { time, driver, openWith, pass } = stage.world
    const epoch = time.wallTime()
    const clock = { now: () => time.now(), wallTime: () => epoch + time.now() }
    Object.assign(driver.maps, { time: () => Promise.resolve(time.wallTime()) })
    const nap = defineWorkflow('nap', (run: WorkflowRun) =>
      Promise.all([run.sleep(20_000), at === 'a takeover' && run.step('work', stage.effect('work', 3000))]),
    )
    const earlier = openWith({ clock }, nap)
    await stage.start(earlier, nap)
    await pass(5000)

    vi.spyOn(time, 'wallTime').mockImplementation(() => clock.wallTime() + HOUR)
    const later = openWith({ clock }, nap)
    await pass(5000)
    const runs = []
    for (let id = 0; id < 16; id++) runs.push(await stage.start(earlier, nap, undefined, String(id)))
    await stage.tell(later.close())
    await pass(120_000)
    expect(await statesOf(...runs)).toEqual(Array(16).fill('completed'))
  },
)
