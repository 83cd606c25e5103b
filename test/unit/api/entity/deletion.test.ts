import { expect, test } from 'vitest'
import { defineEntity } from '../../../../src/api/entity/definition/define.ts'
import { openWorld } from './world.ts'

const HOUR = 3_600_000

function sessionOf(version: number) {
  let made = 0
  return defineEntity('session', {
    version,
    state: () => ({ number: ++made, cents: 0 }),
    upgrade: (state: { number: number; cents: number }) => ({ ...state, cents: 100 * state.cents }),
    handlers: {
      pay: (self) => ({ number: self.state.number, cents: ++self.state.cents }),
      plan: (self, first: number, count: number) => {
        for (let at = first; at < first + count; at++) self.setTimer(`timer-${at}`, { delay: HOUR, handler: 'pay' })
      },
      end: (self) => self.destroy(),
    },
  })
}

test('an entity that another program has deleted leaves nothing stored after an hour', async () => {
  const { open, until, pass, driver } = openWorld()
  const session = sessionOf(1)
  open(session)
  const caller = open()
  for (const id of ['ended', 'renewed']) {
    await until(caller.entity(session, id).pay())
    await until(caller.entity(session, id).end())
  }
  await until(caller.entity(session, 'renewed').pay())
  await pass(HOUR)
  expect((await driver.maps.get(session.map, 'ended', {})).value).toBeUndefined()
  expect(await until(caller.entities(session).exists('renewed'))).toBe(true)
  expect(await until(caller.queue(session.timers).stats())).toMatchObject({ waiting: 0, delayed: 0, dead: 0 })
})

test('an entity that is created again after its deletion has the present version', async () => {
  const { open, until } = openWorld()
  const [old, session] = [sessionOf(1), sessionOf(2)]
  const first = open(old)
  const one = open().entity(old, 'a')
  await until(one.pay())
  await until(one.end())
  await until(first.close())
  const second = open(session)
  await until(one.pay())
  await until(second.close())
  open(session)
  expect(await until(one.pay())).toMatchObject({ cents: 2 })
})

test('an entity that is created again after its deletion gets a new first state', async () => {
  const { open, until } = openWorld()
  const session = sessionOf(1)
  const one = open(session).entity(session, 'a')
  expect(await until(one.pay())).toEqual({ number: 1, cents: 1 })
  await until(one.end())
  expect(await until(one.pay())).toEqual({ number: 2, cents: 1 })
})

test('an entity with more timers than one transaction can hold can be deleted, and none of them fires', {
  tags: 'long',
}, async () => {
  const { open, until, pass } = openWorld()
  const session = sessionOf(1)
  const troupe = open(session)
  for (const first of [0, 550]) await until(troupe.entity(session, 'a').plan(first, 550))
  expect(await until(troupe.entities(session).delete('a'))).toBe(true)
  await pass(2 * HOUR)
  expect(await until(troupe.entities(session).exists('a'))).toBe(false)
  expect(await until(troupe.queue(session.timers).stats())).toMatchObject({ waiting: 0, delayed: 0, dead: 0 })
})
