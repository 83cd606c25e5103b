import { describe, expect, test } from 'vitest'
import type { ActorRef } from '../../../../src/api/actor/process/actor-ref.ts'
import type { Spawnable } from '../../../../src/api/actor/process/definition.ts'
import type { DownSignal, ExitSignal } from '../../../../src/api/actor/process/notice.ts'
import type { ProcessSelf } from '../../../../src/api/actor/process/plain.ts'
import { defineActor } from '../../../../src/api/actor/server/definition.ts'
import { defineMap } from '../../../../src/api/data/map/map.ts'
import { ByteWriter } from '../../../../src/base/binary/bytes.ts'
import { TroupeError } from '../../../../src/base/error.ts'
import { ValueCodec } from '../../../../src/base/value/codec.ts'
import { Money } from '../../base/value/money.ts'
import { type Opened, openRemoteWorld, type RemoteWorld } from './remote-world.ts'

const counter = defineActor('counter', {
  state: (first: number | undefined) => ({ n: first ?? 0, log: [] as unknown[] }),
  handlers: {
    add: (self, by: number) => {
      self.state.n += by
      return self.state.n
    },
    note: (self, value: unknown) => void self.state.log.push(value),
    log: (self) => self.state.log,
    fail: () => {
      const cause = new TroupeError('CONFLICT', 'taken', { details: { revision: 7n } })
      throw Object.assign(new Error('declined', { cause }), { name: 'PaymentError', code: 'E_CARD', amount: 12 })
    },
    wait: (self) => new Promise((resolve) => self.signal.addEventListener('abort', resolve)),
    give: (_self, value: unknown) => value,
  },
})

/** Asks another actor while it is asked itself. */
const asking = defineActor('asking', {
  state: () => undefined,
  handlers: {
    ask: (_self, other: ActorRef<{ readonly get: () => number }>) => other.with({ timeout: 1000 }).call.get(),
    get: () => 1,
  },
})

type CounterRef = typeof counter extends Spawnable<infer Known, never> ? ActorRef<Known> : never

interface Scene extends RemoteWorld {
  readonly near: Opened
  readonly far: Opened
  /** A counter that runs in the program `far`, as `near` sees it. */
  readonly remote: CounterRef
}

async function scene(): Promise<Scene> {
  const world = await openRemoteWorld()
  const [near, far] = [world.open('n1'), world.open('n2')]
  await world.settled(far.troupe.actors.offer(counter))
  const [program] = await world.settled(near.troupe.actors.programs())
  expect(program?.offers).toEqual(['counter'])
  const remote = await world.settled(near.troupe.actors.spawnOn(program?.id ?? '', counter, { input: 1 }))
  return { ...world, near, far, remote: remote as never }
}

/** Starts a process that notes every message and notice that it gets. */
async function listener({ near, settled }: Scene): Promise<{ ref: ActorRef; heard: unknown[]; self: ProcessSelf }> {
  const heard: unknown[] = []
  let self: ProcessSelf | undefined
  const ref = await settled(
    near.troupe.spawn(async (own: ProcessSelf) => {
      self = own
      own.trapExits = true
      for await (const message of own.mailbox) heard.push(message)
    }),
  )
  await settled(Promise.resolve())
  return { ref, heard, self: self as ProcessSelf }
}

describe('an actor in another program', () => {
  test('calls, casts and messages from one sender arrive at an actor in another program in the order in which they were sent', async () => {
    const { remote, settled } = await scene()
    remote.cast.add(2)
    const sum = remote.call.add(3)
    for (let at = 0; at < 100; at++) remote.cast.note(at)
    expect(await settled(sum)).toBe(6)
    expect(await settled(remote.call.log())).toEqual(Array.from({ length: 100 }, (_, at) => at))
  })

  test('a caller in another program gets the error that the handler threw, with its name, code, fields and causes', async () => {
    const { remote, settled } = await scene()
    const error = await settled(remote.call.fail().catch((thrown: unknown) => thrown))
    expect(error).toMatchObject({ name: 'PaymentError', message: 'declined', code: 'E_CARD', amount: 12 })
    expect((error as Error).cause).toMatchObject({ code: 'CONFLICT', details: { revision: 7n } })
    const after = settled(remote.call.add(1))
    await expect(after).rejects.toMatchObject({ code: 'ACTOR_ENDED', details: { reason: 'noproc' } })
  })

  test('a call of an unknown handler in another program fails with an error that names the known handlers', async () => {
    const { remote, settled } = await scene()
    await expect(settled((remote.call as never as { ad(): Promise<void> }).ad())).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
      message: expect.stringContaining('ad'),
    })
  })

  test("when the caller in another program gives up, the signal of the actor's handler aborts", async () => {
    const { remote, settled } = await scene()
    await expect(settled(remote.with({ timeout: 50 }).call.wait())).rejects.toMatchObject({ code: 'TIMEOUT' })
    expect(await settled(remote.call.add(1))).toBe(2)
  })

  test('when a caller gives up, the signals of all handlers in a chain of calls between three programs abort', async () => {
    const { near, far, settled, cluster } = await scene()
    let aborted = 0
    const link = defineActor('link', {
      state: () => undefined,
      handlers: {
        pass: (self, chain: readonly ActorRef[]): Promise<unknown> => {
          const [next, ...others] = chain
          const passed = next as
            | ActorRef<{ readonly pass: (self: never, others: readonly ActorRef[]) => unknown }>
            | undefined
          if (passed !== undefined) return passed.with({ signal: self.signal }).call.pass(others)
          return new Promise((resolve) => {
            self.signal.addEventListener('abort', () => resolve(++aborted))
          })
        },
      },
    })
    const first = await settled(near.troupe.spawn(link))
    const others = [await settled(far.troupe.spawn(link)), await settled(near.troupe.spawn(link))]
    await expect(settled(first.with({ timeout: 50 }).call.pass(others))).rejects.toMatchObject({ code: 'TIMEOUT' })
    await cluster.run(100)
    expect(aborted).toBe(1)
  })

  test('a call to an actor in another program rejects if its argument cannot be sent, and the actor still answers later calls', async () => {
    const { remote, settled } = await scene()
    await expect(settled(remote.call.note(() => 1))).rejects.toMatchObject({ code: 'UNSERIALIZABLE' })
    expect(await settled(remote.call.add(1))).toBe(2)
  })

  test('a reference to an actor can be sent to another program and back, and then is the same object', async () => {
    const { remote, settled, near } = await scene()
    const local = await settled(near.troupe.spawn(counter))
    const [same, other] = (await settled(remote.call.give([local, remote]))) as ActorRef[]
    expect(same).toBe(local)
    expect(other).toBe(remote)
  })

  test('a monitor of an actor in another program gives one notice when the actor ends, and `noproc` if it had ended before', async () => {
    const world = await scene()
    const { heard, self } = await listener(world)
    self.monitor(world.remote)
    await world.cluster.run(20)
    await world.settled(world.remote.stop())
    await world.cluster.run(20)
    self.monitor(world.remote)
    await world.cluster.run(20)
    expect(heard.map((signal) => (signal as DownSignal).reason)).toEqual(['normal', 'noproc'])
    expect((heard[0] as DownSignal).from).toBe(world.remote)
  })

  test('a link between actors of two programs carries the exit reason to the other program, in both directions', async () => {
    const world = await scene()
    const { heard, self, ref } = await listener(world)
    self.link(world.remote)
    await world.cluster.run(20)
    world.remote.exit(['shutdown', 7])
    await world.cluster.run(20)
    expect(heard.map((signal) => (signal as ExitSignal).reason)).toEqual([['shutdown', 7]])
    expect((heard[0] as ExitSignal).from).toBe(world.remote)
    const [program] = await world.settled(world.near.troupe.actors.programs())
    const second = await world.settled(world.near.troupe.actors.spawnOn(program?.id ?? '', counter))
    self.link(second as never)
    await world.cluster.run(20)
    const ended = second.ended()
    ref.exit('kill')
    expect(await world.settled(ended)).toBe('killed')
  })

  test('when a program is killed, calls, links and monitors of its actors report `noconnection` once', async () => {
    const world = await scene()
    const { heard, self } = await listener(world)
    self.monitor(world.remote)
    self.link(world.remote)
    const waiting = world.remote.call.wait().catch((error: unknown) => error)
    await world.cluster.run(20)
    world.cluster.kill(world.far.driver)
    const details = { reason: 'noconnection' }
    expect(await world.settled(waiting)).toMatchObject({ code: 'ACTOR_ENDED', outcome: 'unknown', details })
    await world.cluster.run(10_000)
    expect(heard.map((signal) => (signal as ExitSignal | DownSignal).reason)).toEqual(['noconnection', 'noconnection'])
    const later = world.settled(world.remote.call.add(1))
    await expect(later).rejects.toMatchObject({ code: 'ACTOR_ENDED', outcome: 'failed', details })
  })

  test('a reference to an actor in another program works again after the network has failed for a while', async () => {
    const { remote, settled, cluster, near } = await scene()
    cluster.disconnect(near.driver)
    await cluster.run(1000)
    expect(await settled(remote.call.add(1))).toBe(2)
  })

  test('a program refuses to start an actor that it does not offer, and names those that it offers', async () => {
    const { near, settled } = await scene()
    const [program] = await settled(near.troupe.actors.programs())
    const other = defineActor('other', { state: () => ({}), handlers: {} })
    const refused = settled(near.troupe.actors.spawnOn(program?.id ?? '', other))
    await expect(refused).rejects.toMatchObject({ code: 'INVALID_ARGUMENT', details: { offered: ['counter'] } })
    await expect(settled(near.troupe.actors.spawnOn('nobody', other))).rejects.toMatchObject({ code: 'UNREACHABLE' })
  })

  test('a program lists all offers of another one, also if it joins late or connects again', async () => {
    const { open, settled, far, cluster } = await scene()
    await settled(far.troupe.actors.offer(asking))
    const late = open('n1')
    const offers = async () => (await settled(late.troupe.actors.programs())).flatMap((program) => program.offers)
    expect(await offers()).toEqual(['counter', 'asking'])
    cluster.disconnect(far.driver)
    await cluster.run(3000)
    expect(await offers()).toEqual(['counter', 'asking'])
  })

  test('when a program closes, monitors in other programs get the real reason for which its actors have ended', async () => {
    const { remote, settled, far, cluster } = await scene()
    const ended = remote.ended()
    await cluster.run(20)
    await settled(far.troupe.close())
    expect(await settled(ended)).toBe('killed')
  })
})

test('a reference to an actor cannot be stored in a map, and the error says what to store instead', async () => {
  const { near, remote, settled } = await scene()
  const stored = settled(near.troupe.map(defineMap('carts')).set('ann', { owner: remote }))
  await expect(stored).rejects.toMatchObject({
    code: 'UNSERIALIZABLE',
    message: expect.stringContaining('value.owner cannot be stored or sent: it is a reference to an actor'),
  })
})

test('messages to another program arrive in their order, even if more are sent at once than its buffer can hold', async () => {
  const { remote, settled } = await scene()
  const text = 'x'.repeat(1000)
  for (let at = 0; at < 1000; at++) remote.cast.note([at, text])
  const log = (await settled(remote.call.log())) as [number, string][]
  expect(log.map(([at]) => at)).toEqual(Array.from({ length: 1000 }, (_, at) => at))
})

test('malformed messages from one program do not disturb the actors of the others', async () => {
  const { remote, settled, cluster, near } = await scene()
  const ended = remote.ended()
  const faulty = cluster.applicationAt('n2')
  const info = new ByteWriter()
  info.text('faulty')
  info.raw(new ValueCodec().encode([]))
  const handler = { left: () => {}, received: () => {}, hasRoom: () => {} }
  faulty.peers.join('actors', info.take(), {
    ...handler,
    joined: (peer) => {
      for (let type = 0; type < 40; type++) peer.send(Uint8Array.of(type, 1, 0, 0, 0, 9, 9))
    },
  })
  await cluster.run(100)
  expect((await settled(near.troupe.actors.programs())).map(({ id }) => id)).toContain('faulty')
  expect(await settled(remote.call.add(1))).toBe(2)
  await settled(remote.stop())
  // A lost connection would have ended this wait with `noconnection`.
  expect(await settled(ended)).toBe('normal')
})

test('two actors of different programs that call each other get an error that names both', async () => {
  const { open, settled } = await openRemoteWorld()
  const [near, far] = [open('n1').troupe, open('n2').troupe]
  await settled(far.actors.offer(asking))
  const [program] = await settled(near.actors.programs())
  const one = await settled(near.spawn(asking))
  const two = await settled(near.actors.spawnOn(program?.id ?? '', asking))
  const ends = await settled(Promise.allSettled([one.call.ask(two), two.call.ask(one)]))
  const cycle = [one.id, two.id, one.id]
  expect(ends).toContainEqual(expect.objectContaining({ reason: expect.objectContaining({ code: 'DEADLOCK' }) }))
  expect(ends[0]).toMatchObject({ reason: { code: 'DEADLOCK', details: { cycle } } })
})

test('a call to another program refuses an object that would arrive empty', async () => {
  const { remote, settled } = await scene()
  await expect(settled(remote.call.give(new Money()))).rejects.toThrow('of class Money')
})
