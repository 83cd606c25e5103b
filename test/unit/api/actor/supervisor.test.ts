import { expect, test } from 'vitest'
import { defineActor } from '../../../../src/api/actor/server/definition.ts'
import { defineSupervisor } from '../../../../src/api/actor/supervisor/definition.ts'
import { defineDynamicSupervisor } from '../../../../src/api/actor/supervisor/dynamic.ts'
import { openWorld } from '../message/world.ts'

const steady = defineActor('steady', { state: () => 0, handlers: {} })

test('if another child crashes while a supervisor pauses before a restart, the supervisor makes no additional attempts to restart the first one', async () => {
  const { troupe, pass, time } = openWorld()
  const starts: number[] = []
  const failing = defineActor('failing', {
    state: () => {
      starts.push(time.now())
      if (starts.length > 1) throw new Error('away')
    },
    handlers: {},
  })
  const children = [
    { run: steady, name: 'steady' },
    { run: failing, name: 'failing' },
  ]
  const backOff = (): number => 100
  const begin = time.now()
  await troupe.spawn(defineSupervisor('top', { strategy: 'one-for-all', intensity: 100, backOff, children }))
  troupe.whereis('failing')?.exit('kill')
  await pass(50)
  troupe.whereis('steady')?.exit('kill')
  await pass(300)
  expect(starts.map((at) => Math.round(at - begin))).toEqual([0, 0, 50, 150, 250, 350])
})

test('the pause before the restart of an actor grows with the number of its own failures, and not with those of other children', async () => {
  const { troupe, pass } = openWorld()
  const pauses: number[] = []
  let isAway = false
  const failing = defineActor('failing', {
    state: () => {
      if (isAway) throw new Error('away')
    },
    handlers: {},
  })
  const backOff = (failures: number): number => {
    pauses.push(failures)
    return 100
  }
  const children = [
    { run: steady, name: 'steady' },
    { run: failing, name: 'failing' },
  ]
  await troupe.spawn(defineSupervisor('top', { intensity: 100, backOff, children }))
  isAway = true
  troupe.whereis('failing')?.exit('kill')
  for (let round = 0; round < 3; round++) {
    await pass(90)
    troupe.whereis('steady')?.exit('kill')
    await pass(10)
  }
  expect(pauses).toEqual([1, 2, 3, 4])
})

test('a dynamic supervisor can end a child by a reference that has options, such as a timeout', async () => {
  const { troupe } = openWorld()
  const top = await troupe.spawn(defineDynamicSupervisor('top'))
  const child = await top.call.start(steady)
  if (child !== undefined) await top.call.terminate(child.with({ timeout: 100 }))
  expect(await top.call.children()).toEqual([])
})

test('a dynamic supervisor pauses longer after each failed start of a child', async () => {
  const { troupe, pass, time } = openWorld()
  const starts: number[] = []
  const failing = defineActor('failing', {
    state: () => {
      starts.push(time.now())
      if (starts.length > 1 && starts.length < 5) throw new Error('away')
    },
    handlers: {},
  })
  const backOff = (failures: number): number => 100 * failures
  const top = await troupe.spawn(defineDynamicSupervisor('top', { intensity: 10, backOff }))
  const child = await top.call.start(failing)
  child?.exit('kill')
  await pass(1000)
  expect(starts).toEqual([0, 0, 100, 300, 600])
  expect(await top.call.children()).toHaveLength(1)
})

test.each([
  ['a supervisor', 'static'],
  ['a dynamic supervisor', 'dynamic'],
])(
  '%s pauses longer each time a restarted function crashes soon, and not after it has run for long',
  async (_, kind) => {
    const { troupe, pass, time } = openWorld()
    const starts: number[] = []
    const worker = async (): Promise<void> => {
      const lifetime = starts.push(time.now()) === 4 ? 2000 : 10
      await new Promise<void>((done) => void time.at(time.now() + lifetime, done))
      throw new Error('away')
    }
    const rules = { intensity: 10, period: 1000, backOff: (failures: number) => 100 * failures }
    if (kind === 'static') await troupe.spawn(defineSupervisor('top', { ...rules, children: [worker] }))
    else await (await troupe.spawn(defineDynamicSupervisor('top', rules))).call.start(worker)
    await pass(2500)
    expect(starts).toEqual([0, 10, 120, 330, 2330, 2440])
  },
)

test('the children that depend on a crashed one do not run during its pause', async () => {
  const { troupe, pass } = openWorld()
  const children = ['first', 'second'].map((name) => ({ run: steady, id: name, name }))
  await troupe.spawn(defineSupervisor('top', { strategy: 'rest-for-one', backOff: () => 100, children }))
  const running: boolean[] = []
  for (const isCrash of [true, true, false]) {
    if (isCrash) troupe.whereis('first')?.exit('away')
    await pass(60)
    running.push(troupe.whereis('second') !== undefined)
  }
  expect(running).toEqual([true, false, true])
})
