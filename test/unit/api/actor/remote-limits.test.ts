import { expect, onTestFinished, test, vi } from 'vitest'
import type { ActorRef } from '../../../../src/api/actor/process/actor-ref.ts'
import type { ProcessSelf } from '../../../../src/api/actor/process/plain.ts'
import { Program } from '../../../../src/api/actor/process/program.ts'
import { defineActor } from '../../../../src/api/actor/server/definition.ts'
import { openRemoteWorld } from './remote-world.ts'

const store = defineActor('store', {
  state: () => 0,
  handlers: {
    give: (_self, value: unknown) => value,
    wait: () => new Promise<void>(() => {}),
    fail: (_self, length: number) => {
      throw new Error('x'.repeat(length))
    },
  },
  message: () => {},
  mailbox: { bytes: 100_000 },
})

/** Two programs. `start` starts an actor in the far one, and returns the near one's reference to it. */
async function scene() {
  const world = await openRemoteWorld()
  const [near, far] = [world.open('n1'), world.open('n2')]
  await world.settled(far.troupe.actors.offer(store))
  const [program] = await world.settled(near.troupe.actors.programs())
  return { ...world, near, far, start: () => world.settled(near.troupe.actors.spawnOn(program?.id ?? '', store)) }
}

test('if an error is too large to be sent, callers and monitors in other programs get the beginning of its text', async () => {
  const { start, settled } = await scene()
  const [first, second] = [await start(), await start()]
  const ended = first.ended()
  const shortened = { message: expect.stringMatching(/^Error: x+…$/) }
  await expect(settled(first.call.fail(2 ** 21))).rejects.toMatchObject(shortened)
  expect(await settled(ended)).toMatchObject(shortened)
  await settled(second.stop())
})

test('a message from another program to an actor that has ended counts as lost', async () => {
  const { start, settled, cluster, far } = await scene()
  const actor = await start()
  await settled(actor.stop())
  actor.cast.give(1)
  await cluster.run(20)
  expect(far.warnings).toEqual(['`give` for an actor is lost: it has ended'])
})

test('broadcasts to a program for which 16 MiB wait already are lost and counted', { tags: 'long' }, async () => {
  const { settled, cluster, near, far } = await scene()
  await settled(far.troupe.actors.group('room').join(await settled(far.troupe.spawn(store))))
  await cluster.run(20)
  const room = near.troupe.actors.group('room')
  await settled(room.members())
  const message = new Uint8Array(1_000_000)
  for (let sent = 0; sent < 30; sent++) await room.broadcast(message)
  expect(near.warnings).toEqual([expect.stringContaining('a message for group is lost: too much data waits')])
})

test('a program that joins later gets the `meta` of a group member as it was when the member joined', async () => {
  const { settled, open, far } = await scene()
  const meta: Record<string, unknown> = { user: 'ann' }
  await settled(far.troupe.actors.group('room').join(await settled(far.troupe.spawn(store)), { meta }))
  meta.close = () => {}
  const members = await settled(open('n1').troupe.actors.group('room').members())
  expect(members.map((member) => member.meta)).toEqual([{ user: 'ann' }])
})

test('messages from another program count with their whole size for the limit of a mailbox', async () => {
  const { start, settled } = await scene()
  const actor = await start()
  actor.cast.wait()
  for (let sent = 0; sent < 3; sent++) actor.cast.give(new Map([['image', new Uint8Array(50_000)]]))
  await expect(settled(actor.call.give(1))).rejects.toMatchObject({ code: 'OVERLOADED' })
})

test('calls, links and monitors between programs still work after each program has started 2^32 actors', async () => {
  const { start, settled, near } = await scene()
  let number = 2 ** 32
  const numbers = vi.spyOn(Program.prototype, 'nextNumber').mockImplementation(() => ++number)
  onTestFinished(() => numbers.mockRestore())
  const actor = await start()
  expect(await settled(actor.call.give(1))).toBe(1)
  const linked = await settled(
    near.troupe.spawn(async (self: ProcessSelf) => {
      self.link(actor)
      self.sendExit(actor, 'boom')
      await self.receive()
    }),
  )
  expect(await settled(linked.ended())).toBe('boom')
  const watched = await start()
  await settled(watched.stop())
})

test('when a client aborts its call, the signal of the third handler in a chain through three other programs aborts', async () => {
  const { open, settled, cluster } = await openRemoteWorld()
  let last: AbortSignal | undefined
  const hop = defineActor('hop', {
    state: () => 0,
    handlers: {
      pass: (self, [next, ...others]: readonly ActorRef[]): unknown => {
        if (next !== undefined) return next.with({ signal: self.signal }).call.pass?.(others as never)
        last = self.signal
        return new Promise(() => {})
      },
    },
  })
  for (const node of ['n1', 'n2', 'n1']) await settled(open(node).troupe.actors.offer(hop))
  const client = open('n2').troupe
  const programs = await settled(client.actors.programs())
  const [first, ...others] = await settled(Promise.all(programs.map(({ id }) => client.actors.spawnOn(id, hop))))
  expect(others).toHaveLength(2)
  const cancel = new AbortController()
  const called = first?.with({ signal: cancel.signal }).call.pass(others).catch(String)
  await cluster.run(100)
  expect(last?.aborted).toBe(false)
  cancel.abort(new Error('cancelled'))
  await cluster.run(100)
  expect([await called, String(last?.reason)]).toEqual(['Error: cancelled', 'Error: cancelled'])
})

test('replies to a program for which 16 MiB wait already become errors that name the actor, but short ones arrive', async () => {
  const { open, settled, cluster } = await openRemoteWorld()
  const [near, far] = [open('n1'), open('n2')]
  const bytes = new Uint8Array(1_000_000)
  const read = (_: unknown, length: number): Uint8Array => bytes.subarray(0, length)
  const files = defineActor('files', { state: () => 0, handlers: { read } })
  await settled(far.troupe.actors.register('files', await far.troupe.spawn(files)))
  const actor = await settled(near.troupe.actors.lookup<typeof files>('files'))
  await cluster.run(10)
  const long = Promise.allSettled(Array.from({ length: 20 }, async () => actor?.call.read(bytes.length)))
  expect(await settled(Promise.resolve(actor?.call.read(3)))).toHaveLength(3)
  const ends = await long
  expect(ends.filter(({ status }) => status === 'fulfilled')).toHaveLength(18)
  const message = expect.stringContaining(`the reply to \`read\` from files ${actor?.id}`)
  expect(ends.at(-1)).toMatchObject({ reason: { code: 'OVERLOADED', outcome: 'unknown', message } })
})

test('the errors of a late call and of one that is too large name the actor', async () => {
  const { start, settled } = await scene()
  const actor = await start()
  const named = { message: expect.stringContaining(`store ${actor.id}`), details: { actor: actor.id } }
  await expect(actor.call.give(new Uint8Array(2 ** 21))).rejects.toMatchObject({ code: 'TOO_LARGE', ...named })
  const late = actor.with({ timeout: 5 }).call.wait()
  await expect(settled(late)).rejects.toMatchObject({ code: 'TIMEOUT', ...named })
  await expect(settled(actor.ended({ timeout: 5 }))).rejects.toMatchObject({ code: 'TIMEOUT', ...named })
})

test('broadcasts and the input of `spawnOn` reach another program as they were when they were sent', async () => {
  const { open, settled, cluster } = await openRemoteWorld()
  const [near, far] = [open('n1').troupe, open('n2').troupe]
  const seen: unknown[] = []
  const see = ([first]: readonly number[]): unknown => seen.push(first)
  const reader = defineActor('reader', { state: see, handlers: {}, message: (_, list) => see(list as number[]) })
  await settled(far.actors.offer(reader))
  await settled(far.actors.group('room').join(await far.spawn(reader, { input: [0] })))
  const [program] = await settled(near.actors.programs())
  const reused = [1]
  const spawned = near.actors.spawnOn(program?.id ?? '', reader, { input: reused })
  for (const value of [2, 3]) {
    reused[0] = value
    const sent = near.actors.group('room').broadcast(reused)
    reused[0] = -1
    await settled(Promise.all([spawned, sent]))
  }
  await cluster.run(10)
  expect(seen).toEqual([0, 1, 2, 3])
})
