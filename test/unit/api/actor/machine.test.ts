import { describe, expect, test } from 'vitest'
import { defineMachine, type MachineSelf } from '../../../../src/api/actor/machine/definition.ts'
import { defineSupervisor } from '../../../../src/api/actor/supervisor/definition.ts'
import { openWorld, settle } from '../message/world.ts'

const gate = (count: number) =>
  defineMachine('gate', {
    data: () => ({ passed: [] as number[] }),
    initial: 'closed',
    states: {
      closed: {
        pass: (self, _visitor: number) => self.postpone(),
        open: (self) => self.go('open'),
        lose: (self) => self.go('opne'),
      },
      open: {
        pass: (self, visitor: number) => void self.data.passed.push(visitor),
        passed: (self) => self.data.passed,
      },
    },
    mailbox: { count },
  })

describe('a state machine', () => {
  test('a state machine handles postponed events in their order after a change of its state, however many there are', {
    tags: 'long',
  }, async () => {
    const { troupe } = openWorld()
    const one = await troupe.spawn(gate(1_000_000))
    const visitors = Array.from({ length: 150_000 }, (_, at) => at)
    for (const visitor of visitors) one.cast.pass(visitor)
    one.cast.open()
    const passed = await one.with({ timeout: Number.POSITIVE_INFINITY }).call.passed()
    expect(passed).toEqual(visitors)
  })

  test('a state machine postpones as many events as its mailbox may hold, and refuses further ones', async () => {
    const { troupe } = openWorld()
    const one = await troupe.spawn(gate(2))
    const postponed = [one.call.pass(1), one.call.pass(2)]
    await settle()
    await expect(one.call.pass(3)).rejects.toMatchObject({ code: 'OVERLOADED' })
    await one.call.open()
    await Promise.all(postponed)
    expect(await one.call.passed()).toEqual([1, 2])
  })

  test('the messages that a state machine has postponed count as lost when it ends', async () => {
    const { troupe, warnings, pass } = openWorld()
    const one = await troupe.spawn(gate(10))
    for (const visitor of [1, 2, 3]) one.cast.pass(visitor)
    await one.stop()
    await pass(10_000)
    expect(warnings.at(-1)).toBe('`pass` for gate is lost: it has ended (2 more in 10 s)')
  })

  test('if a state machine changes to a state that does not exist, the call fails with an error that names the known states', async () => {
    const { troupe } = openWorld()
    const one = await troupe.spawn(gate(10))
    await expect(one.call.lose()).rejects.toThrow("`state` must be one of the states closed, open, got 'opne'")
  })
})

describe('a state machine outside of the handlers of its events', () => {
  const lamp = defineMachine('lamp', {
    data: (first: string | undefined, self: MachineSelf<string[]>): string[] => {
      if (first !== undefined) self.go(first)
      self.insert('note', 'from data')
      return []
    },
    initial: 'off',
    states: {
      off: {},
      on: { enter: (self) => self.insert('note', 'from enter') },
      broken: { enter: (self) => self.go('off') },
      '*': {
        note: (self, text: string) => void self.data.push(`${self.state}: ${text}`),
        turn: (self, state: string) => self.go(state),
        self: (self): MachineSelf<string[]> => self,
      },
    },
  })

  test('a state machine handles events that `data`, `enter` or work in the background insert', async () => {
    const { troupe, pass } = openWorld()
    const one = await troupe.spawn(lamp)
    await one.call.turn('on')
    const self = await one.call.self()
    self.insert('note', 'first')
    self.insert('note', 'second')
    await pass(1)
    self.timeout('soon', 0, 'note', 'from a timer')
    await pass(1)
    expect(self.data).toEqual(['off: from data', 'on: from enter', 'on: first', 'on: second', 'on: from a timer'])
  })

  test('`data` can choose the first state of a state machine', async () => {
    const { troupe } = openWorld()
    const one = await troupe.spawn(lamp, { input: 'on' })
    expect((await one.call.self()).state).toBe('on')
  })

  test('a change of state in `enter` or in the background fails with an error that names the remedy', async () => {
    const { troupe } = openWorld()
    const one = await troupe.spawn(lamp)
    const self = await one.call.self()
    expect(() => self.go('on')).toThrow('self.insert')
    await expect(one.call.turn('broken')).rejects.toMatchObject({ code: 'CONFLICT' })
  })
})

test('a supervised door with a code lock behaves the same after it was killed while it was open', async () => {
  const { troupe, pass } = openWorld()
  const door = defineMachine('door', {
    data: () => ({ pressed: '' }),
    initial: 'locked',
    states: {
      locked: {
        press: (self, digit: string) => {
          self.data.pressed = `${self.data.pressed}${digit}`.slice(-3)
          if (self.data.pressed === '123') self.go('open')
          else self.eventTimeout(3000, 'forget')
        },
        forget: (self) => void Object.assign(self.data, { pressed: '' }),
      },
      open: {
        enter: (self) => self.stateTimeout(10_000, 'lock'),
        press: (self, _digit: string) => self.postpone(),
        lock: (self) => self.go('locked'),
      },
      '*': { state: (self) => self.state },
    },
  })
  await troupe.spawn(defineSupervisor('house', { children: [{ run: door, name: 'door' }] }))
  const after = async (digits: string, wait: number): Promise<string | undefined> => {
    const front = troupe.whereis<typeof door>('door')
    for (const digit of digits) front?.cast.press(digit)
    await pass(wait)
    return front?.call.state()
  }
  const visit = async (): Promise<unknown[]> => [
    await after('12', 3000),
    await after('3', 0),
    await after('123', 9999),
    await after('123', 1),
    await after('', 10_000),
    await after('123', 5000),
  ]
  const states = ['locked', 'locked', 'open', 'open', 'locked', 'open']
  expect(await visit()).toEqual(states)
  await after('123', 0)
  troupe.whereis('door')?.exit('kill')
  await pass(0)
  expect(await visit()).toEqual(states)
})
