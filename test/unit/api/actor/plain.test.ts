import { expect, test } from 'vitest'
import type { ActorRequest, ProcessSelf } from '../../../../src/api/actor/process/plain.ts'
import { openWorld, settle } from '../message/world.ts'

/** Returns a function that tells how the call has ended so far. */
function outcomeOf(call: Promise<unknown> | undefined): () => unknown {
  let outcome: unknown = 'waiting'
  const note = (value: unknown): void => {
    outcome = value
  }
  call?.then(note, note)
  return () => outcome
}

test('when a process without a definition ends, the calls that it has taken fail, and it can no longer reply', async () => {
  const { troupe } = openWorld()
  let request: ActorRequest | undefined
  const process = await troupe.spawn(async (self: ProcessSelf<ActorRequest>) => {
    request = await self.receive()
    await self.receive()
  })
  const outcome = outcomeOf(process.call.ask?.())
  await settle()
  process.exit('kill')
  request?.reply('too late')
  await settle()
  expect(outcome()).toMatchObject({ code: 'ACTOR_ENDED', outcome: 'unknown', details: { reason: 'killed' } })
})

test('a process without a definition does not get a call whose caller has given up', async () => {
  const { troupe, pass } = openWorld()
  const process = await troupe.spawn(async (self: ProcessSelf) => {
    await self.receive((message) => message === 'begin')
    const request = await self.receive<ActorRequest>()
    request.reply(request.name)
  })
  const first = outcomeOf(process.with({ timeout: 10 }).call.first?.())
  const second = outcomeOf(process.call.second?.())
  await pass(20)
  process.send('begin')
  await settle()
  expect([first(), second()]).toMatchObject([{ code: 'TIMEOUT' }, 'second'])
})
