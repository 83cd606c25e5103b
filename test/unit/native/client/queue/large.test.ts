import { describe, expect, test } from 'vitest'
import { defineQueue } from '../../../../../src/api/message/queue.ts'
import type { OutgoingMessage } from '../../../../../src/contract/contract.ts'
import { OPERATION } from '../../../../../src/native/format/wire/request.ts'
import { text, World } from '../world.ts'

test('if a large message is aborted while it is uploaded, nothing of it stays in its shard', async () => {
  const world = new World({ shards: 1 })
  const { queues } = world.driver()
  const { name, rules } = defineQueue('films')
  const plain = { key: '', headers: {}, delay: 0, ttl: Number.POSITIVE_INFINITY, priority: 0, deduplication: undefined }
  await world.time.until(queues.send({ name, rules }, { ...plain, payload: text('1') }, {}))
  world.conduct = (_, { operation }) => (operation === OPERATION.query ? 'answer' : 'execute-silently')
  const leaving = new AbortController()
  const payload = new Uint8Array(1_200_000)
  const sent = queues.send({ name, rules }, { ...plain, payload }, { signal: leaving.signal })
  const outcome = sent.catch((error: unknown) => error)
  const pieces = () => [...world.machine(0).pieces()].length
  for (let turn = 0; turn < 20 && pieces() === 0; turn++) await world.time.settle()
  expect(pieces()).toBeGreaterThan(0)
  world.conduct = () => 'answer'
  leaving.abort(new Error('enough'))
  await world.time.advance(10)
  expect(await outcome).toMatchObject({ message: 'enough' })
  expect(pieces()).toBe(0)
})

describe('while a large message is uploaded', () => {
  const { name, rules } = defineQueue('films')
  const message: OutgoingMessage = {
    key: 'k',
    payload: text('small'),
    headers: {},
    delay: 0,
    ttl: Number.POSITIVE_INFINITY,
    priority: 0,
    deduplication: undefined,
  }
  const large = { ...message, payload: new Uint8Array(1_200_000) }

  async function open() {
    const world = new World({ shards: 1 })
    const driver = world.driver()
    const send = (more: Partial<OutgoingMessage>, options = {}) =>
      driver.queues.send({ name, rules }, { ...message, ...more }, options)
    await world.time.until(send({ key: 'first', headers: { is: 'first' } }))
    const waiting = async () => {
      const all: (string | undefined)[] = []
      for await (const { headers } of driver.messages.peek(name, 'waiting', { limit: 10 })) all.push(headers.is)
      return all
    }
    return { world, send, waiting: () => world.time.until(waiting()) }
  }

  test('messages with the key of a large message wait until that one is sent, and other messages do not wait', async () => {
    const { world, send, waiting } = await open()
    const sent = [
      send({ ...large, headers: { is: 'large' } }),
      send({ headers: { is: 'second' } }),
      send({ ...large, headers: { is: 'large too' } }),
      send({ headers: { is: 'fourth' } }),
      send({ key: 'other', headers: { is: 'other' } }),
    ]
    await world.time.until(Promise.all(sent))
    expect(await waiting()).toEqual(['first', 'other', 'large', 'second', 'large too', 'fourth'])
  })

  test('a message that waits for the upload of a large one with the same key can be aborted, and fails with TIMEOUT when its time is over', async () => {
    const { world, send, waiting } = await open()
    world.conduct = (_, { operation }) => (operation === OPERATION.query ? 'answer' : 'ignore')
    const leaving = new AbortController()
    const outcomes = Promise.allSettled([
      send(large, { timeout: 1000 }),
      send({}, { signal: leaving.signal }),
      send({}, { timeout: 100 }),
      send({ headers: { is: 'patient' } }),
    ])
    await world.time.advance(100)
    leaving.abort(new Error('enough'))
    await world.time.advance(800)
    world.conduct = () => 'answer'
    expect(await world.time.until(outcomes)).toMatchObject([
      { status: 'rejected' },
      { reason: { message: 'enough' } },
      { reason: { code: 'TIMEOUT', message: expect.stringContaining('earlier one with the same key') } },
      { status: 'fulfilled' },
    ])
    expect(await waiting()).toEqual(['first', 'patient'])
  })
})
