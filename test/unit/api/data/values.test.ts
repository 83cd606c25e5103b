/** The rules for values, on each path and in the types. */

import { beforeEach, describe, expect, expectTypeOf, test } from 'vitest'
import { z } from 'zod'
import {
  crdt,
  defineEntity,
  defineMap,
  defineQueue,
  defineTopic,
  defineWorkflow,
  type Troupe,
  type WorkflowRun,
} from '../../../../src/entry/index.ts'
import { Log } from '../../../../src/telemetry/log/log.ts'
import { Money } from '../../base/value/money.ts'
import { type EntityWorld, openWorld } from '../entity/world.ts'

const JSON_RULES = { values: 'json' } as const
const sent = { price: Object.assign(new Money(), { currency: 'EUR' }), at: new Date(0) }
const arrived = { price: 1999, at: '1970-01-01T00:00:00.000Z' }

let world: EntityWorld
let codes: string[]
beforeEach(() => {
  world = openWorld()
  codes = []
})

const open: EntityWorld['open'] = (...definitions) =>
  world.openWith(
    { log: new Log({ wallTime: () => 0 }, ({ code, level }) => level === 'warn' && codes.push(code)) },
    ...definitions,
  )

function scene(options: object) {
  const entity = defineEntity('e', {
    state: (): unknown => null,
    handlers: {
      echo: (_, value: unknown) => value,
      give: (): unknown => sent,
      keep: (self) => {
        self.state = sent
      },
    },
    queries: { read: (self) => self.state, show: (): unknown => sent },
    ...options,
  })
  const echo = defineWorkflow('echo', async (run, input: unknown) => input ?? (await run.signal('s')), options)
  const parent = defineWorkflow('parent', (run) => run.child(echo, sent))
  const step = defineWorkflow('step', (run) => run.step('a', () => sent), options)
  const troupe: Troupe = open(entity, echo, parent, step)
  const [map, queue, topic] = [defineMap('m', options), defineQueue('q', options), defineTopic('t', options)]
  const [keys, jobs, one] = [troupe.map(map), troupe.queue(queue), troupe.entity(entity, 'a')]
  const eventual = troupe.map(defineMap('v', { consistency: 'eventual', merge: 'last-writer-wins', ...options }))
  const paxos = troupe.map(defineMap('p', { consensus: 'paxos', ...options }))
  const stored = async () => (await keys.get('k'))?.value
  const job = () => new Promise((done) => void jobs.work(({ value }) => done(value)))
  return {
    set: () => keys.set('k', sent).then(stored),
    update: async () => (await keys.update('k', () => sent)).value,
    remember: () => keys.remember('k', () => sent),
    eventual: () => eventual.set('k', sent).then(async () => (await eventual.get('k'))?.value),
    paxos: () => paxos.set('k', sent).then(async () => (await paxos.get('k'))?.value),
    transaction: () => troupe.transaction((t) => t.set(map, 'k', sent)).then(stored),
    emit: () => troupe.transaction((t) => t.emit(queue, sent)).then(job),
    send: () => jobs.send(sent).then(job),
    schedule: () => troupe.schedule(queue, 's', { every: 1000 }, { value: sent }).then(job),
    publish: async () => {
      await troupe.topic(topic).publish(sent)
      for await (const { records } of troupe.topic(topic).subscribe({ from: 'earliest' })) return records[0]?.value
      return undefined
    },
    progress: async () => {
      const { id } = await jobs.send(1)
      await new Promise((done) => void jobs.work((_, { progress }) => new Promise(() => done(progress(sent)))))
      return (await jobs.inspect(id))?.progress
    },
    argument: () => one.echo(sent),
    state: () => one.keep().then(() => one.read()),
    input: async () => (await troupe.workflow(echo).start(sent)).result(),
    signal: async () => {
      const run = await troupe.workflow(echo).start(null)
      return run.signal('s', sent).then(() => run.result())
    },
    result: () => {
      jobs.work((_, { result }) => result(sent))
      return jobs.request(1)
    },
    query: () => one.show(),
    reply: () => one.give(),
    step: async () => (await troupe.workflow(step).start()).result(),
    child: async () => (await troupe.workflow(parent).start()).result(),
  }
}

const WRITES = [
  'set',
  'update',
  'remember',
  'eventual',
  'paxos',
  'transaction',
  'emit',
  'send',
  'schedule',
  'publish',
  'progress',
  'argument',
  'state',
  'input',
  'signal',
] as const
const RESULTS = ['result', 'reply', 'query', 'step', 'child'] as const

describe('an object with private fields', () => {
  test.each([...WRITES, ...RESULTS.slice(0, -1)])('is refused on the path `%s`', async (path) => {
    await expect(world.until(scene({})[path]())).rejects.toThrow('.price, of class Money')
  })

  test('may be the result of a timer, which nobody reads', async () => {
    const entity = defineEntity('timed', {
      state: () => ({ rings: 0 }),
      handlers: {
        wind: (self) => self.setTimer('ring', { delay: 10 }),
        ring: (self) => ({ ...sent, rings: ++self.state.rings }),
        rings: (self) => self.state.rings,
      },
    })
    const handle = open(entity).entity(entity, 'a')
    await world.until(handle.wind())
    await world.pass(1000)
    expect(await world.until(handle.rings())).toBe(1)
  })

  const child = defineWorkflow('child', (run) => run.signal('go'))
  test.each<[string, (run: WorkflowRun) => unknown]>([
    ['returns', () => sent],
    ['gives to a child', (run) => run.child(child, sent as never)],
    ['sends', (run) => run.spawn(child).signal('go', sent)],
    ['continues with', (run) => run.continueAsNew(sent)],
  ])('pauses a run whose code %s it', async (_, code) => {
    const workflow = defineWorkflow('w', async (run) => code(run))
    const run = await world.until(open(workflow, child).workflow(workflow).start())
    await world.pass(1000)
    expect(await world.until(run.status())).toMatchObject({ state: 'paused', error: { code: 'UNSERIALIZABLE' } })
  })

  test('does not stop the replay of a run that has passed it on before', async () => {
    const parentWith = (input: unknown) => defineWorkflow('w', (run) => run.child(child, input as never, { id: 'c' }))
    const [older, newer] = [parentWith({ price: { currency: 'EUR' } }), parentWith(sent)]
    const first = open(older, child)
    await world.until(first.workflow(older).start(undefined, { id: 'p' }))
    await world.pass(1000)
    await world.until(first.close())
    const troupe = open(newer, child)
    await world.until(troupe.workflow(newer).run('p').signal('wake'))
    await world.pass(1000)
    await world.until(troupe.workflow(child).run('c').signal('go', 7))
    expect(await world.until(troupe.workflow(newer).run('p').result())).toBe(7)
  })

  test.each([...WRITES, ...RESULTS])("arrives as its JSON on the path `%s` with JSON's rules", async (path) => {
    expect([await world.until(scene(JSON_RULES)[path]()), codes]).toEqual([arrived, []])
  })

  test('is refused in a register of a CRDT', async () => {
    const map = open().map(defineMap('c', { consistency: 'eventual', merge: crdt.register() }))
    await expect(map.change('k', (draft) => draft.set(sent))).rejects.toThrow('of class Money')
  })
})

test('a schema checks the JSON, and can restore a date from it', async () => {
  const schema = z.object({ price: z.coerce.number(), at: z.coerce.date() })
  const workflow = defineWorkflow('w', async (_, { at }) => at.getTime(), { input: schema, values: 'json' })
  const troupe = open(workflow)
  const map = troupe.map(defineMap('m', { schema, values: 'json' }))
  await map.set('k', sent)
  expect((await map.get('k'))?.value).toEqual({ ...sent, price: 1999 })
  expect(
    await world.until(
      troupe
        .workflow(workflow)
        .start(sent)
        .then((run) => run.result()),
    ),
  ).toBe(0)
})

test('an object that an asynchronous schema converts causes no warning', async () => {
  const map = open().map(defineMap('m', { schema: z.unknown().transform(async () => 1) }))
  await map.set('k', Object.assign(new Money(), { currency: 'EUR' }))
  expect(codes).toEqual([])
})

test('other rules are refused, and so is JSON for a CRDT', () => {
  expect(() => defineQueue('q', { values: 'JSON' } as object)).toThrow("'json'")
  expect(() => defineMap('c', { consistency: 'eventual', merge: crdt.register(), ...JSON_RULES } as object)).toThrow(
    'crdt',
  )
})

test("with JSON's rules, the types are those that arrive", () => {
  const troupe = open()
  troupe
    .queue(defineQueue<typeof sent>('q', JSON_RULES))
    .work(({ value }) => void expectTypeOf(value).toEqualTypeOf(arrived))
  const map = troupe.map(defineMap<[Date, Money[]]>('m', { values: 'json', ttl: 5 }))
  expectTypeOf<ReturnType<typeof map.remember>>().toEqualTypeOf<Promise<[string, number[]]>>()
  defineWorkflow('w', async (run) => void expectTypeOf(await run.step('a', () => sent)).toEqualTypeOf(arrived), {
    values: 'json',
  })
  defineWorkflow(
    'w',
    (run: WorkflowRun<{ paid: number }, string, 'json'>, _id: string) => run.signal('paid'),
    JSON_RULES,
  )
  defineEntity('e', {
    state: () => ({ n: 0 }),
    handlers: { add: (self, n?: number) => self.state.n + (n ?? 1) },
    values: 'json',
  })
  // @ts-expect-error the steps of this run would have the wrong types
  defineWorkflow('w', (run: WorkflowRun) => run.step('a', () => sent), JSON_RULES)
  // @ts-expect-error the input would be a string
  defineWorkflow('w', async (_, at: Date) => at.getTime(), JSON_RULES)
  // @ts-expect-error the state would have a string
  defineEntity('e', { state: () => sent, handlers: {}, values: 'json' })
  // @ts-expect-error the argument would be a string
  defineEntity('e', { state: () => 0, handlers: { set: (_, at: Date) => at.getTime() }, values: 'json' })
})
