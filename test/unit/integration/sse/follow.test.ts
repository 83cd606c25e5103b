/** The events of entities and runs, on two replicas. */

import { expect, onTestFinished, test } from 'vitest'
import {
  defineEntity,
  defineMap,
  defineTopic,
  defineWorkflow,
  memoryDriver,
  open,
} from '../../../../src/entry/index.ts'
import { type EventOptions, eventsResponse, type Followable } from '../../../../src/entry/sse.ts'
import { EventClient, reset, resuming } from './client.ts'

const board = defineEntity('board', {
  state: () => ({ cards: [] as string[] }),
  handlers: {
    add: (self, card: string) => void self.state.cards.push(card),
    remind: (self) => self.setTimer('add', { delay: '1d', input: ['late'] }),
    // The handles of topics and maps have these methods too.
    subscribe: () => {},
    watch: () => {},
  },
})
const chat = defineWorkflow('chat', async (run, first: string) => {
  await run.step('first', ({ write }) => write(first))
  const second = await run.signal('second')
  await run.step('second', ({ write }) => write(second))
  if (second === 'fail') await run.step('fail', () => Promise.reject(new RangeError('secret')), { maxAttempts: 1 })
  return 'done'
})

async function replicas() {
  const driver = memoryDriver()
  const one = await open({
    driver: { ...driver, close: async () => {} },
    entities: [board],
    workflows: [chat],
    logLevel: 'error',
  })
  const other = await open({ driver: { ...driver, close: async () => {} } })
  for (const troupe of [one, other]) onTestFinished(() => troupe.close())
  return [one, other] as const
}

async function follow<Source extends Followable>(source: Source, lastId = '', options?: EventOptions<Source>) {
  return new EventClient(await eventsResponse(source, new Request('http://app/', resuming(lastId)), options), lastId)
}

const states = (...all: string[]): object[] => all.map((cards) => ({ cards: cards.split('') }))

test('a client gets the state of an entity, each new one, and the first one again after a deletion', async () => {
  const [troupe] = await replicas()
  const entity = troupe.entity(board, 'a')
  const client = await follow(entity)
  expect(await client.values(1)).toEqual(states(''))
  await entity.add('x')
  await entity.remind()
  await troupe.entity(board, 'ab').add('other')
  await entity.add('y')
  await troupe.entities(board).delete('a')
  expect(await client.values(3)).toEqual(states('x', 'xy', ''))
})

test('a client resumes an entity on another replica with each state that it has missed', async () => {
  const [one, other] = await replicas()
  const entity = one.entity(board, 'a')
  const client = await follow(entity)
  await client.next()
  await entity.add('x')
  await client.next()
  await client.close()
  for (const card of 'yz') await entity.add(card)
  expect(await (await follow(other.entity(board, 'a'), client.lastId)).values(2)).toEqual(states('xy', 'xyz'))
})

test('a client that has only had the first state gets the present one, unless that is the same', async () => {
  const [one, other] = await replicas()
  const entity = one.entity(board, 'a')
  await entity.add('x')
  const client = await follow(entity)
  await client.next()
  const current = await follow(other.entity(board, 'a'), client.lastId)
  await entity.add('y')
  expect(await current.values(1)).toEqual(states('xy'))
  await entity.add('z')
  expect(await (await follow(other.entity(board, 'a'), client.lastId)).values(1)).toEqual(states('xyz'))
})

test('the id of another entity resumes nothing', async () => {
  const [troupe] = await replicas()
  const client = await follow(troupe.entity(board, 'a'))
  await client.next()
  const stranger = await follow(troupe.entity(board, 'b'), client.lastId, { toEvent: ({ id }) => ({ data: [id] }) })
  expect(await stranger.values(1)).toEqual([['b']])
})

test('a client resumes a run on another replica, gets its end, and is then told to stay away', async () => {
  const [one, other] = await replicas()
  const run = await one.workflow(chat).start('hello', { id: 'a' })
  const client = await follow(run)
  expect(await client.next()).toEqual(reset('new'))
  expect(await client.values(1)).toMatchObject([{ type: 'value', step: 'first', value: 'hello' }])
  await client.close()
  const resumed = await follow(other.workflow(chat).run('a'), client.lastId)
  await run.signal('second', 'world')
  expect(await resumed.values(2)).toMatchObject([
    { value: 'world' },
    { type: 'end', state: 'completed', result: 'done' },
  ])
  expect(await resumed.next()).toBeUndefined()
  expect((await follow(run, resumed.lastId)).response.status).toBe(204)
})

test.each([
  ['leaves out', () => undefined],
  ['fails for', () => Promise.reject(new Error('no event'))],
])('a client is told to stay away also if `toEvent` %s the end of the run', async (_, toEvent) => {
  const [troupe] = await replicas()
  const run = await troupe.workflow(chat).startAndSignal('a', 'hello', 'second', 'world')
  const text = await (await eventsResponse(run, new Request('http://app/'), { toEvent, onError() {} })).text()
  expect((await follow(run, [...text.matchAll(/^id: (.*)$/gm)].at(-1)?.[1])).response.status).toBe(204)
})

test('the end of a failed run has no message and no stack', async () => {
  const [troupe] = await replicas()
  const run = await troupe.workflow(chat).startAndSignal('a', 'hello', 'second', 'fail')
  const events = await (await follow(run)).values(4)
  expect(events.at(-1)).toEqual({ type: 'end', state: 'failed', error: { name: 'RangeError' } })
})

test('a client of an earlier run with the same id begins again, and an unknown run is refused', async () => {
  const [troupe] = await replicas()
  const run = await troupe.workflow(chat).start('old', { id: 'a' })
  const client = await follow(run)
  await client.values(2)
  await client.close()
  await run.kill()
  await run.delete()
  await expect(follow(run)).rejects.toMatchObject({ code: 'NOT_FOUND' })
  const later = await follow(await troupe.workflow(chat).start('new', { id: 'a' }), client.lastId)
  expect(await later.values(2)).toMatchObject([{ reason: 'unknown' }, { offset: 0, value: 'new' }])
})

test.each(['retire', 'drain'] as const)('each kind of stream ends when its Troupe has to %s', async (stop) => {
  const [one, troupe] = await replicas()
  await one.workflow(chat).start('hello', { id: 'a' })
  const sources = [
    troupe.topic(defineTopic('news')),
    troupe.map(defineMap('stock')),
    troupe.map(defineMap('likes', { consistency: 'eventual', merge: 'last-writer-wins' })),
    troupe.entity(board, 'a'),
    troupe.workflow(chat).run('a'),
  ]
  const request = new Request('http://app/', { headers: { host: 'app' } })
  const responses = await Promise.all(sources.map((source) => eventsResponse<Followable>(source, request)))
  await troupe[stop]()
  await Promise.all(responses.map((response) => response.text()))
  expect(responses.map(({ headers }) => headers.get('connection'))).toEqual(sources.map(() => 'close'))
})
