/** A program gives its messages back before a `SIGTERM` ends it. */

import { expect, onTestFinished, test } from 'vitest'
import { createTroupe } from '../../src/api/runtime/open-troupe.ts'
import type { TroupeParts } from '../../src/api/runtime/parts.ts'
import { defineEntity, defineQueue } from '../../src/entry/index.ts'
import { Computer } from '../../src/testing/simulation/world/computer.ts'
import { Scene } from './scene.ts'

/** The time after which the signal is raised again. */
const LIMIT_MS = 850
const jobs = defineQueue<number>('jobs', { maxAttempts: 1, limit: 1, overflow: 'block', single: true })

async function begin(): Promise<Scene> {
  const scene = await Scene.begin()
  onTestFinished(() => scene.close())
  return scene
}

function program(scene: Scene, name: string, entities: TroupeParts['entities'] = []) {
  const { cluster } = scene
  const computer = new Computer(cluster.queue, name)
  let giveBack = async (): Promise<void> => {}
  const troupe = createTroupe({
    entities,
    driver: cluster.connect(computer, cluster.nodes),
    clock: computer,
    scheduler: computer,
    random: cluster.fork(),
    beforeTermination: (given) => {
      giveBack = given
      return () => {}
    },
  })
  const terminate = async (): Promise<void> => {
    void giveBack()
    await scene.pass(LIMIT_MS)
    computer.powerOff()
  }
  return { troupe, terminate }
}

test('a message of a `receive` loop outlives nine deploys, and loses no attempt', { tags: 'long' }, async () => {
  const scene = await begin()
  await scene.settled(scene.application().troupe.queue(jobs).send(1))
  for (let deploy = 0; deploy < 9; deploy++) {
    const { troupe, terminate } = program(scene, `replica-${deploy}`)
    const { value } = await scene.settled(troupe.queue(jobs).receive()[Symbol.asyncIterator]().next())
    expect(value).toMatchObject({ attempt: 1 })
    await terminate()
  }
})

test('a send that waits for room does not keep a call of an entity from being given back', {
  tags: 'long',
}, async () => {
  const scene = await begin()
  let begun = 0
  const work = (): Promise<string> => (++begun > 9 ? Promise.resolve('done') : new Promise(() => {}))
  const slow = defineEntity('slow', { state: () => ({}), handlers: { work } })
  const caller = scene.application().troupe
  await scene.settled(caller.queue(jobs).send(1))
  const called = caller.entity(slow, 'one').with({ timeout: '10m' }).work()
  called.catch(() => {})
  for (let deploy = 0; ; deploy++) {
    const { troupe, terminate } = program(scene, `replica-${deploy}`, [slow])
    await scene.until(scene.now + 60_000, () => begun > deploy)
    if (deploy === 9) break
    troupe
      .queue(jobs)
      .send(2)
      .catch(() => {})
    await scene.pass(100)
    await terminate()
  }
  expect(await scene.settled(called)).toBe('done')
})
