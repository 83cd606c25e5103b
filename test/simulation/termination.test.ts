/** Programs that give their work back and die at once, as after a `SIGTERM` for which they do not listen. */

import { expect, onTestFinished, test } from 'vitest'
import { createTroupe } from '../../src/api/runtime/open-troupe.ts'
import type { TroupeParts } from '../../src/api/runtime/parts.ts'
import { RECOVERIES_LIMIT } from '../../src/api/workflow/definition/limits.ts'
import { defineEntity, defineWorkflow } from '../../src/entry/index.ts'
import { Computer } from '../../src/testing/simulation/world/computer.ts'
import { Scene } from './scene.ts'

/** Work that ends only after this many deploys. */
async function deploying(deploys: number) {
  const scene = await Scene.begin()
  onTestFinished(() => scene.close())
  let begun = 0
  const work = (): Promise<string> => (++begun > deploys ? Promise.resolve('done') : new Promise(() => {}))
  const deployAll = async (definitions: Pick<TroupeParts, 'entities' | 'workflows'>): Promise<void> => {
    for (let deploy = 0; ; deploy++) {
      const { cluster } = scene
      const computer = new Computer(cluster.queue, `replica-${deploy}`)
      let giveBack = async (): Promise<void> => {}
      createTroupe({
        ...definitions,
        driver: cluster.connect(computer, cluster.nodes),
        clock: computer,
        scheduler: computer,
        random: cluster.fork(),
        beforeTermination: (given) => {
          giveBack = given
          return () => {}
        },
      })
      await scene.until(scene.now + 60_000, () => begun > deploy)
      if (deploy === deploys) return
      await scene.settled(giveBack())
      await scene.pass(250)
      computer.powerOff()
    }
  }
  return { scene, work, deployAll, troupe: scene.application().troupe }
}

test('a step outlives more deploys than its run may lose programs', { tags: 'long' }, async () => {
  const { scene, work, deployAll, troupe } = await deploying(RECOVERIES_LIMIT + 2)
  const slow = defineWorkflow('slow', (run) => run.step('wait', work))
  const started = troupe.workflow(slow).start(undefined, { id: 'one', timeout: 60_000 })
  await deployAll({ workflows: [slow] })
  await scene.settled(started)
  expect(await scene.settled(troupe.workflow(slow).run('one').result({ timeout: 60_000 }))).toBe('done')
})

test('a call of an entity outlives nine deploys', { tags: 'long' }, async () => {
  const { scene, work, deployAll, troupe } = await deploying(9)
  const slow = defineEntity('slow', { state: () => ({}), handlers: { work } })
  const called = troupe.entity(slow, 'one').with({ timeout: '10m' }).work()
  called.catch(() => {})
  await deployAll({ entities: [slow] })
  expect(await scene.settled(called)).toBe('done')
})
