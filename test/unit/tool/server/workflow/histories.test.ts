import { expect, test, vi } from 'vitest'
import { Histories } from '../../../../../src/tool/server/workflow/histories.ts'
import { openWorld } from '../../../api/entity/world.ts'
import { order } from '../../workflows.ts'

test('requests share a slow read of a history, until the run changes or 5 s have passed', async () => {
  const world = openWorld()
  const run = await world.until(world.open(order).workflow(order).start(1))
  await world.pass(100)
  const history = run.history.bind(run)
  const reads = vi.spyOn(run, 'history').mockImplementation((options) => world.sleep(1000).then(() => history(options)))
  const histories = new Histories({ clock: world.time, scheduler: world.time })
  const last = async (): Promise<unknown> => (await histories.read('order', run, {})).at(-1)?.type

  const impatient = new AbortController()
  const first = histories.read('order', run, { signal: impatient.signal }).catch(() => 'gone')
  await world.pass(10)
  impatient.abort()
  expect(await world.until(Promise.all([first, last(), last()]))).toEqual(['gone', 'done', 'done'])
  await world.until(last())
  expect(reads).toHaveBeenCalledTimes(1)

  await world.pass(5000)
  await world.until(last())
  expect(reads).toHaveBeenCalledTimes(2)
  await world.until(run.kill())
  expect(await world.until(last())).toBe('end')
})
