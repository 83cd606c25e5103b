import { describe, expect, test } from 'vitest'
import { defineQueue } from '../../../../../src/api/message/queue.ts'
import { SeededRandom } from '../../../../../src/base/random.ts'
import { EventQueue } from '../../../../../src/testing/simulation/world/event-queue.ts'
import type { SettleBody } from '../../../../../src/tool/server/schema/body.ts'
import { type Held, Holdings, nodeOf } from '../../../../../src/tool/server/service/holdings.ts'
import { Receivers } from '../../../../../src/tool/server/service/receivers.ts'
import { openWorld } from '../../../api/message/world.ts'

function setUp() {
  const time = new EventQueue()
  const calls: string[] = []
  const lost = new AbortController()
  const held: Held = {
    place: 'queue:jobs',
    lost: lost.signal,
    release: async () => calls.push('release'),
    expire: async () => calls.push('expire'),
    settle: async ({ outcome, lease = 0 }) => {
      calls.push(outcome)
      return outcome === 'extend' ? lease : 0
    },
  }
  const holdings = new Holdings('n1', { clock: time, scheduler: time, random: new SeededRandom(1) })
  const receipt = holdings.add(held, 1_000)
  const settle = (outcome: SettleBody['outcome'], lease?: number) =>
    holdings.settle({ receipt, outcome, ...(lease === undefined ? {} : { lease }) }, held.place)
  const pass = (until: number): void => {
    while (time.step(until)) {}
  }
  return { calls, lost, receipt, settle, pass }
}

test("if an HTTP client does not settle a message in time, the message goes back to its queue, and the client's receipt is refused", async () => {
  const { calls, receipt, settle, pass } = setUp()
  expect(nodeOf(receipt)).toBe('n1')
  pass(999)
  expect(calls).toEqual([])
  await settle('extend', 2_000)
  pass(2_998)
  expect(calls).toEqual(['extend'])
  pass(2_999)
  expect(calls).toEqual(['extend', 'expire'])
  await expect(settle('acknowledge')).rejects.toMatchObject({ code: 'FENCED' })
})

test('a node does not return a message to its queue after an HTTP client has settled it, or after its lease has ended', async () => {
  const settled = setUp()
  await settled.settle('acknowledge')
  settled.pass(5_000)
  expect(settled.calls).toEqual(['acknowledge'])
  const lost = setUp()
  lost.lost.abort()
  await expect(lost.settle('acknowledge')).rejects.toMatchObject({ code: 'FENCED' })
  lost.pass(5_000)
  expect(lost.calls).toEqual([])
})

describe('messages that a client receives', () => {
  const jobs = defineQueue<string>('jobs')

  function receive(limit: number) {
    const { troupe, time, pass } = openWorld()
    const receivers = new Receivers({ clock: time, scheduler: time }, () => false)
    const { signal } = new AbortController()
    const how = { queue: 'jobs', wait: 100, limit, lease: 1_000, consumer: 'http', signal, lasting: signal }
    const queue = troupe.queue(jobs)
    return { queue, pass, start: () => receivers.receive(troupe, '', how) }
  }

  test('if an HTTP client abandons its message, the queue has no consumer left once the lease of the message has expired', async () => {
    const { queue, pass, start } = receive(1)
    await queue.send('a')
    await start()
    expect(await queue.stats()).toMatchObject({ leased: 1, consumers: [{ consumer: 'http' }] })
    // The server holds the message for two seconds longer than its client.
    await pass(3_001)
    expect(await queue.stats()).toMatchObject({ waiting: 1, leased: 0, consumers: [] })
    expect(await queue.delete()).toBe(1)
  })

  test('if one of several messages is removed before the HTTP answer with them is sent, the client gets the others', async () => {
    const { queue, pass, start } = receive(3)
    const { id } = await queue.send('a')
    await queue.send('b')
    const taken = start()
    await pass(1)
    await queue.remove(id)
    await pass(30)
    expect(await taken).toMatchObject([{ message: { value: 'b' } }])
    await (await taken)[0]?.settle({ outcome: 'acknowledge' })
    await pass(1)
    expect(await queue.stats()).toMatchObject({ waiting: 0, leased: 0, consumers: [] })
  })
})
