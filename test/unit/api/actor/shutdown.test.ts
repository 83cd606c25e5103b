import { expect, test } from 'vitest'
import type { ActorRef } from '../../../../src/api/actor/process/actor-ref.ts'
import { defineActor } from '../../../../src/api/actor/server/definition.ts'
import { defineDynamicSupervisor } from '../../../../src/api/actor/supervisor/dynamic.ts'
import { openWorld } from '../message/world.ts'

/** A world with actors whose clean-up takes as many milliseconds as their input says. */
function scene() {
  const world = openWorld()
  const { time } = world
  const saved: string[] = []
  const define = (name: string, trapExits = false) =>
    defineActor(name, {
      trapExits,
      state: (duration: number) => duration,
      handlers: { link: (self, other: ActorRef) => self.link(other) },
      terminate: async ({ state }) => {
        await new Promise<void>((done) => void time.at(time.now() + state, done))
        saved.push(name)
      },
    })
  const drain = (timeout: number) => Promise.all([world.troupe.drain({ timeout }), world.pass(timeout + 10)])
  return { ...world, saved, define, drain }
}

test('a drain stops actors at the same time, also linked ones and those of many definitions', async () => {
  const { troupe, saved, define, drain, warnings } = scene()
  const session = define('session')
  for (let at = 0; at < 20; at++) await troupe.spawn(define(`service-${at}`), { input: 500 })
  const first = await troupe.spawn(session, { input: 500 })
  for (let at = 1; at < 20; at++) await (await troupe.spawn(session, { input: at })).call.link(first)
  await drain(1000)
  expect([saved.length, warnings]).toEqual([40, []])
})

test('the clean-up of an actor can call an older actor of another definition', async () => {
  const { troupe, drain, time } = scene()
  const kept: string[] = []
  const handlers = { keep: (_: unknown, text: string) => kept.push(text) }
  const store = await troupe.spawn(defineActor('store', { state: () => 0, handlers }))
  const terminate = async (): Promise<void> => {
    await new Promise<void>((done) => void time.at(time.now() + 50, done))
    await store.call.keep('cart')
  }
  await troupe.spawn(defineActor('session', { state: () => 0, handlers: {}, terminate }))
  await drain(1000)
  expect(kept).toEqual(['cart'])
})

test('a drain reports how many actors of each type have ended without their clean-up, and why', async () => {
  const { troupe, saved, define, drain, warnings } = scene()
  await troupe.spawn(define('quick'), { input: 10 })
  const top = await troupe.spawn(defineDynamicSupervisor('top'))
  const [slow, plain, stuck] = [define('slow', true), define('plain'), define('stuck')]
  for (let at = 0; at < 3; at++) {
    await top.call.start({ run: slow, input: 60_000, shutdown: 100 })
    await top.call.start({ run: plain, input: 1 })
    await troupe.spawn(stuck, { input: 60_000 })
  }
  await drain(1000)
  expect(saved).toEqual(['quick'])
  expect(warnings).toEqual([
    expect.stringMatching(/type plain .* \(3\).*`trapExits: true`/),
    expect.stringMatching(/type slow .* \(3\).*`shutdown`/),
    expect.stringMatching(/type stuck .* \(3\).*`drain`/),
  ])
})
