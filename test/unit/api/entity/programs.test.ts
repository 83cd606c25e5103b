import { describe, expect, test } from 'vitest'
import { defineEntity } from '../../../../src/api/entity/definition/define.ts'
import type { Troupe } from '../../../../src/api/runtime/troupe.ts'
import type { PeerHandler, Peers } from '../../../../src/contract/contract.ts'
import { type EntityWorld, openWorld, replacing } from './world.ts'

class SoldOut extends Error {
  override readonly name = 'SoldOut'
  readonly code = 'SOLD_OUT'
  readonly left = 0
}

/** A counter that also says which program runs it. */
function counterAt(program: string, { sleep }: Pick<EntityWorld, 'sleep'>) {
  return defineEntity('counter', {
    state: () => ({ n: 0 }),
    handlers: {
      add: async (self, delay: number) => {
        const { n } = self.state
        if (delay > 0) await sleep(delay)
        self.state.n = n + 1
        return { n: self.state.n, program }
      },
      buy: () => {
        throw new SoldOut('sold out', { cause: new Error('no delivery') })
      },
    },
    queries: { where: (self) => ({ n: self.state.n, program }) },
  })
}

const IDS = Array.from({ length: 100 }, (_, id) => `id-${id}`)

/** How many of the entities each program runs. */
async function spread(
  world: EntityWorld,
  troupe: Troupe,
  counter: ReturnType<typeof counterAt>,
): Promise<Record<string, number>> {
  const counts: Record<string, number> = {}
  for (const { program } of await world.until(Promise.all(IDS.map((id) => troupe.entity(counter, id).where()))))
    counts[program] = (counts[program] ?? 0) + 1
  return counts
}

describe('entities of several programs', () => {
  test('entities spread evenly over the programs that list them, even when a program comes later or leaves', async () => {
    const world = openWorld()
    const caller = world.open()
    const counter = counterAt('caller', world)
    world.open(counterAt('a', world))
    await world.pass(1000)
    expect(await spread(world, caller, counter)).toEqual({ a: 100 })
    const b = world.open(counterAt('b', world))
    world.open(counterAt('c', world))
    await world.pass(3000)
    const three = await spread(world, caller, counter)
    expect(Object.keys(three).sort()).toEqual(['a', 'b', 'c'])
    for (const count of Object.values(three)) expect(count).toBeGreaterThan(15)
    await world.until(b.drain())
    await world.pass(1000)
    expect(Object.keys(await spread(world, caller, counter)).sort()).toEqual(['a', 'c'])
  })

  test('entities that move to other programs lose no call and run none twice', { tags: 'long' }, async () => {
    const world = openWorld()
    const caller = world.open()
    const counter = counterAt('caller', world)
    world.open(counterAt('a', world))
    const calls: Promise<{ readonly n: number }>[] = []
    let isOver = false
    const load = (async () => {
      while (!isOver) {
        for (const id of IDS.slice(0, 20)) calls.push(caller.entity(counter, id).add(calls.length % 3 === 0 ? 20 : 0))
        await world.sleep(50)
      }
    })()
    const b = world.open(counterAt('b', world))
    await world.pass(1500)
    world.open(counterAt('c', world))
    await world.pass(1500)
    void b.drain()
    await world.pass(1500)
    isOver = true
    await world.until(load)
    await world.until(Promise.all(calls))
    const ends = await world.until(Promise.all(IDS.slice(0, 20).map((id) => caller.entity(counter, id).where())))
    expect(ends.reduce((sum, { n }) => sum + n, 0)).toBe(calls.length)
  })

  test('if a program ends after it has committed a call, and its reply is lost, the next program only repeats the reply', async () => {
    let caller: PeerHandler | undefined
    let isDeaf = false
    const world = openWorld(({ peers }) => ({
      peers: {
        join: (name, info, handler) => {
          caller ??= handler
          const received: PeerHandler['received'] = (peer, bytes) => {
            if (!(isDeaf && handler === caller)) handler.received(peer, bytes)
          }
          return (peers as Peers).join(name, info, replacing(handler, { received }))
        },
      },
    }))
    const one = world.open().entity(counterAt('caller', world), 'one')
    const first = one.add(0)
    await world.pass(100)
    const a = world.open(counterAt('a', world))
    await world.until(first)
    isDeaf = true
    const second = one.add(0)
    await world.pass(100)
    await world.until(a.close())
    isDeaf = false
    world.open(counterAt('b', world))
    expect(await world.until(second)).toEqual({ n: 2, program: 'a' })
    expect(await world.until(one.where())).toEqual({ n: 2, program: 'b' })
  })

  test('after a program has ended, each of its busy entities moves to another program only once in the next seconds', {
    tags: 'long',
  }, async () => {
    const world = openWorld()
    const caller = world.open()
    const counter = counterAt('caller', world)
    const [first] = ['a', 'b', 'c'].map((program) => world.open(counterAt(program, world)))
    await world.pass(10_000)
    const owners = IDS.map(() => new Set<string>())
    const end = world.time.now() + 4000
    const calling = IDS.map(async (id, at) => {
      while (world.time.now() < end) owners[at]?.add((await caller.entity(counter, id).add(11 + (at % 17))).program)
    })
    await world.pass(500)
    await first?.close()
    await world.until(Promise.all(calling))
    expect(owners.filter((programs) => programs.has('a')).length).toBeGreaterThan(15)
    expect(owners.filter((programs) => programs.size > 2)).toEqual([])
  })

  test('an error of a handler keeps its name, code, fields and causes, wherever the entity runs', async () => {
    const world = openWorld()
    const counter = counterAt('a', world)
    const runner = world.open(counter)
    for (const troupe of [runner, world.open()]) {
      const buying = world.until(troupe.entity(counter, 'a').buy())
      await expect(buying).rejects.toMatchObject({
        name: 'SoldOut',
        message: 'sold out',
        code: 'SOLD_OUT',
        left: 0,
        cause: { message: 'no delivery' },
      })
    }
  })

  test('two entities of different programs that call each other get an error at once', async () => {
    const world = openWorld()
    const node = defineEntity('node', {
      state: () => ({}),
      handlers: {
        ask: async (self, next: string): Promise<string> => {
          if (next === '') return 'asked'
          await world.sleep(10)
          return self.entity(node as unknown as typeof asked, next).ask('')
        },
      },
    })
    const asked = defineEntity('node', { state: () => ({}), handlers: { ask: (_self, _next: string) => '' } })
    for (let program = 0; program < 3; program++) world.open(node)
    const caller = world.open()
    await world.pass(3000)
    const began = world.time.now()
    const ids = IDS.slice(0, 40)
    const pairs = ids.map((id, at) => [id, ids[at ^ 1] ?? ''] as const)
    const ends = await world.until(Promise.allSettled(pairs.map(([id, other]) => caller.entity(asked, id).ask(other))))
    const reasons = ends.flatMap((end) => (end.status === 'rejected' ? [end.reason as unknown] : []))
    expect(world.time.now() - began).toBeLessThan(1000)
    expect(reasons.length).toBeGreaterThanOrEqual(ids.length / 2)
    for (const reason of reasons) expect(reason).toMatchObject({ code: 'DEADLOCK' })
  })

  test('a call of an entity that no running program lists ends with a TIMEOUT that says so', async () => {
    const world = openWorld()
    const call = world.open().entity(counterAt('caller', world), 'a').where()
    await expect(world.until(call)).rejects.toMatchObject({
      code: 'TIMEOUT',
      message: expect.stringContaining('`entities`') as string,
    })
  })
})
