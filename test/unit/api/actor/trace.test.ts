import { expect, test } from 'vitest'
import { createProgram } from '../../../../src/api/actor/actors.ts'
import type { Process } from '../../../../src/api/actor/process/process.ts'
import { defineActor } from '../../../../src/api/actor/server/definition.ts'
import { defineMap } from '../../../../src/api/data/map/map.ts'
import { SeededRandom } from '../../../../src/base/random.ts'
import { TRACE_SCOPES } from '../../../../src/platform/otel/tracing.ts'
import type { SpanRecord } from '../../../../src/telemetry/span.ts'
import { Tracer } from '../../../../src/telemetry/trace/tracer.ts'
import { EventQueue } from '../../../../src/testing/simulation/world/event-queue.ts'
import { openWorld } from '../entity/world.ts'

const users = defineMap<string>('users')

test('a call of an actor in another program, and what its handler does, belong to the trace of the caller', async () => {
  const spans: SpanRecord[] = []
  const { openTraced, until, pass } = openWorld()
  const [near, far] = [openTraced(spans), openTraced(spans)]
  const clerk = defineActor('clerk', {
    state: () => ({ greeted: 0 }),
    handlers: {
      greet: async (self, name: string) => {
        await far.map(users).set(name, 'greeted')
        return ++self.state.greeted
      },
      refuse: () => {
        throw new RangeError('not today')
      },
    },
  })
  await until(far.actors.offer(clerk))
  const [program] = await until(near.actors.programs())
  const actor = await until(near.actors.spawnOn(program?.id ?? '', clerk))
  expect(await until(near.trace('GET /', () => actor.call.greet('ann')))).toBe(1)
  await expect(until(near.trace('GET /no', () => actor.call.refuse()))).rejects.toThrow('not today')
  await pass(100)

  const named = (name: string, kind: string) => spans.find((span) => span.name === name && span.kind === kind)
  const [client, server] = [named('clerk/greet', 'client'), named('clerk/greet', 'server')]
  expect(client?.parentId).toBe(named('GET /', 'internal')?.spanId)
  expect(server?.parentId).toBe(client?.spanId)
  expect(server?.attributes).toEqual({ 'rpc.system.name': 'troupe', 'rpc.method': 'clerk/greet' })
  expect(named('set users', 'client')?.parentId).toBe(server?.spanId)
  expect(named('clerk/refuse', 'server')?.attributes['error.type']).toBe('RangeError')
})

test('a call of an actor outside of any trace begins no trace', async () => {
  const spans: SpanRecord[] = []
  const { openTraced, until, pass } = openWorld()
  const troupe = openTraced(spans)
  const echo = defineActor('echo', { state: () => undefined, handlers: { say: (_self, text: string) => text } })
  const actor = await until(troupe.spawn(echo))
  expect(await until(actor.call.say('hi'))).toBe('hi')
  await pass(100)
  expect(spans).toEqual([])
})

test.each(['near', 'far'])(
  'casts and messages to an actor that is %s carry their trace, which shows the wait in the mailbox',
  async (place) => {
    const spans: SpanRecord[] = []
    const { openTraced, until, pass, sleep } = openWorld()
    const [near, far] = [openTraced(spans), openTraced(spans)]
    const clerk = defineActor('clerk', {
      state: () => undefined,
      handlers: { work: () => sleep(300) },
      message: () => {},
    })
    await until(far.actors.offer(clerk))
    const [program] = await until(near.actors.programs())
    const actor = await until(place === 'near' ? near.spawn(clerk) : near.actors.spawnOn(program?.id ?? '', clerk))
    actor.cast.work()
    await until(near.trace('GET /', () => [actor.cast.work(), actor.send('hello')]))
    await pass(1_000)
    const root = spans.find(({ name }) => name === 'GET /')
    expect(
      spans.filter((span) => span !== root).map(({ name, parentId, durationUs }) => [name, parentId, durationUs]),
    ).toEqual([
      ['troupe.mailbox', root?.spanId, 300_000],
      ['clerk/work', root?.spanId, 300_000],
      ['troupe.mailbox', root?.spanId, 600_000],
      ['clerk/(message)', root?.spanId, 0],
    ])
  },
)

test('an actor that casts to itself for ever leaves the trace in which it began', async () => {
  const spans: SpanRecord[] = []
  const { openTraced, until, pass, sleep } = openWorld()
  const troupe = openTraced(spans)
  let again = (): void => {}
  const clock = defineActor('clock', { state: () => undefined, handlers: { tick: () => sleep(10).then(again) } })
  const actor = await until(troupe.spawn(clock))
  again = () => actor.cast.tick()
  await until(troupe.trace('GET /', again))
  await pass(3_000)
  expect(spans.filter(({ name }) => name === 'clock/tick')).toHaveLength(100)
})

test('an actor that runs in a later turn of the event loop does not inherit the trace of the code that began the turn', async () => {
  const spans: SpanRecord[] = []
  const time = new EventQueue()
  let busyMs = 0
  const clock = { now: () => time.now() + busyMs, wallTime: () => time.wallTime() }
  const scheduler = { at: time.at.bind(time), defer: (task: () => void) => void setImmediate(task) }
  const exporter = { isWanted: true, report: (ended: readonly SpanRecord[]) => spans.push(...ended) }
  const random = new SeededRandom(1)
  const tracer = new Tracer({ clock, scheduler, random, exporter, service: 'shop', scopes: TRACE_SCOPES })
  const program = createProgram({ clock, scheduler, random, tracer })
  const seen = new Promise((resolve) => {
    const runSlice = (): void => {
      busyMs += 1_000
      if (busyMs > 1_000) resolve(tracer.scope)
    }
    const scope = { traceId: '1'.repeat(32), spanId: '2'.repeat(16), isSampled: true, steps: 0 }
    void tracer.run(scope, async () => {
      program.turnTime()
      for (const process of [{ runSlice }, { runSlice }]) program.schedule(process as Process)
      await new Promise((later) => setImmediate(() => setImmediate(later)))
    })
  })
  expect(await seen).toBe(undefined)
})
