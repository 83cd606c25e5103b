import { expect, test } from 'vitest'
import { defineActor } from '../../../../../../src/api/actor/server/definition.ts'
import { defineSupervisor } from '../../../../../../src/api/actor/supervisor/definition.ts'
import { FakeTerminal } from '../../fake-terminal.ts'

const counter = defineActor('counter', {
  state: () => ({ sum: 0, heard: [] as unknown[] }),
  handlers: {
    add: (self, one: number, other = 0) => {
      self.state.sum += one + other
      return { sum: self.state.sum }
    },
    heard: (self) => self.state.heard,
  },
  message: (self, message) => void self.state.heard.push(message),
})
const shop = defineSupervisor('shop', {
  children: [
    { run: counter, name: 'visits' },
    { run: counter, id: 'other' },
  ],
})

test('`troupe actors` prints the children of a supervisor below it', async () => {
  const terminal = new FakeTerminal()
  const top = await terminal.troupe.spawn(shop)
  expect(await terminal.run('actors')).toBe(0)
  const [head, , first, ...children] = terminal.out.join('\n').split('\n')
  expect(head).toMatch(/^PROGRAM \w+: 3 actors, 0 lost messages$/)
  expect(first).toMatch(new RegExp(`^shop +- +${top.id} +idle +0 +- +0 +0$`))
  expect(children).toEqual([expect.stringMatching(/^ {2}counter +visits/), expect.stringMatching(/^ {2}counter +-/)])
  await terminal.run('actors --json')
  expect(JSON.parse(terminal.out[0] ?? '')).toMatchObject({ count: 3, actors: [{ type: 'shop' }, {}, {}] })
})

test('`troupe call` prints what the handler returns, and `troupe send` delivers a message to an actor', async () => {
  const terminal = new FakeTerminal()
  const visits = await terminal.troupe.spawn(counter, { name: 'visits' })
  expect(await terminal.run('call visits add 2 3 --json-value')).toBe(0)
  expect(terminal.out).toEqual(['{"sum":5}'])
  expect(await terminal.run(`send ${visits.id} hello`)).toBe(0)
  await terminal.run('call visits heard --json')
  expect(terminal.out).toEqual(['["hello"]'])
  expect(await terminal.run('call visits subtract')).toBe(2)
  expect(terminal.errors[0]).toContain(`counter ${visits.id} has no handler 'subtract'`)
})

test('`troupe stop` ends an actor, and fails for a name that no actor has', async () => {
  const terminal = new FakeTerminal()
  const visits = await terminal.troupe.spawn(counter, { name: 'visits' })
  const ended = visits.ended()
  expect(await terminal.run('stop visits')).toBe(0)
  expect(await ended).toBe('normal')
  expect(await terminal.run('stop visits --kill')).toBe(1)
  expect(terminal.errors[0]).toContain("no actor has the name or id 'visits': choose one that 'troupe actors' lists")
})
