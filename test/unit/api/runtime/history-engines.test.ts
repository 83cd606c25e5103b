/** Histories and dead-letter hooks in programs whose queues are in several engines. */

import { expect, test } from 'vitest'
import type { Messages } from '../../../../src/contract/contract.ts'
import { defineQueue } from '../../../../src/entry/index.ts'
import { memoryDriver } from '../../../../src/testing/memory/memory.ts'
import { all } from '../../../job-cases.ts'
import { planCron } from '../message/world.ts'
import { EnginePair } from './engine-pair.ts'

const mails = defineQueue('mails', { history: true })

test('a queue in a broker refuses a history and a hook, and the error names the broker', () => {
  const pair = new EnginePair()
  const troupe = pair.open({ namespace: 'shop' }, { queues: { mails: pair.broker } })
  expect(() => troupe.queue(mails)).toThrow("the driver 'broker' cannot keep the history")
  expect(() => troupe.queue(defineQueue('mails')).onDeadLetter(() => {})).toThrow("the driver 'broker' does not report")
})

test('a queue refuses a history if its acknowledgements cannot reach the topics, and keeps its hook', async () => {
  const pair = new EnginePair()
  const other = memoryDriver({}, { clock: pair.time, scheduler: pair.time, planCron })
  const troupe = pair.open({}, { queues: { mails: other } })
  expect(() => troupe.queue(mails)).toThrow('cannot keep the history')
  const queue = troupe.queue(defineQueue('mails'))
  const told: unknown[] = []
  queue.onDeadLetter(({ value }) => void told.push(value))
  await pair.pass(10)
  await queue.send('late', { ttl: 10 })
  await pair.pass(100)
  expect(told).toEqual(['late'])
})

test('a queue keeps its history while another one is in an engine that reports no deaths', async () => {
  const pair = new EnginePair()
  const messages: Messages = Object.create(pair.store.messages, { reportDeaths: { value: undefined } })
  const queue = pair.open({}, { queues: { others: { ...pair.broker, messages } } }).queue(mails)
  await pair.pass(10)
  await queue.send('late', { ttl: 10 })
  await pair.pass(100)
  expect(await all(queue.history())).toMatchObject([{ value: 'late', state: 'dead' }])
})
