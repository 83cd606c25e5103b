import { describe, expect, test } from 'vitest'
import { Consumers, type MessageFeed } from '../../../../../src/adapter/shared/queue/consumers.ts'
import type { HeldMessage, Settler } from '../../../../../src/adapter/shared/queue/delivery.ts'
import type { Delivery } from '../../../../../src/contract/contract.ts'

const never = new Promise<void>(() => {})

/** A message that notes how it was settled. */
interface Message extends HeldMessage {
  readonly calls: string[]
  failures: number
}

function messageOf(id: string, leaseMs = Number.POSITIVE_INFINITY): Message {
  return {
    id,
    key: '',
    payload: new Uint8Array(0),
    headers: {},
    attempt: 1,
    sentAt: 1,
    leaseMs,
    calls: [],
    failures: 0,
  }
}

const SETTLER: Settler<Message> = {
  supports: [],
  async settle(message, { type }) {
    message.calls.push(type)
    if (message.failures-- > 0) throw new Error('the broker is away')
  },
}

async function first(consumer: AsyncIterator<Delivery>): Promise<Delivery> {
  const { value } = await consumer.next()
  return value
}

describe('the consumers that all drivers of brokers share', () => {
  const consumers = new Consumers()
  const options = { consumer: 'c', credit: 1 }

  function consume(run: (feed: MessageFeed) => Promise<void>): AsyncIterator<Delivery> {
    return consumers.consume('q', options, run)[Symbol.asyncIterator]()
  }

  test('a consumer ends only after an acknowledgement that is on its way', async () => {
    let isStored = false
    const settle = async (): Promise<void> => {
      await new Promise(setImmediate)
      isStored = true
    }
    const consumer = consume(async (feed) => void feed.deliver(messageOf('a'), { supports: [], settle }))
    void (await first(consumer)).acknowledge({})
    await consumer.return?.()
    expect(isStored).toBe(true)
  })

  test('when a consumer of a message broker acknowledges a message, it gets the next one', async () => {
    const rooms: number[] = []
    const consumer = consume(async (feed) => {
      for (const id of ['a', 'b']) {
        rooms.push(await feed.whenRoom())
        feed.deliver(messageOf(id), SETTLER)
        rooms.push(feed.room)
      }
      await never
    })
    await (await first(consumer)).acknowledge({})
    expect((await first(consumer)).id).toBe('b')
    expect(rooms).toEqual([1, 0, 1, 0])
    await consumer.return?.()
  })

  test('a failed acknowledgement can be repeated, and one after a successful acknowledgement is refused with FENCED', async () => {
    const message = messageOf('a')
    message.failures = 1
    const consumer = consume(async (feed) => {
      feed.deliver(message, SETTLER)
      await never
    })
    const delivery = await first(consumer)
    await expect(delivery.acknowledge({})).rejects.toThrow('the broker is away')
    await delivery.acknowledge({})
    await expect(delivery.retry(0, new Uint8Array(0), {})).rejects.toMatchObject({ code: 'FENCED' })
    expect(message.calls).toEqual(['acknowledge', 'acknowledge'])
    await consumer.return?.()
  })

  test('when a queue consumer ends, its messages go back to the queue, and the signals of their handlers abort', async () => {
    const message = messageOf('a')
    const consumer = consume(async (feed) => {
      feed.deliver(message, SETTLER)
      await never
    })
    const { lost } = await first(consumer)
    await consumer.return?.()
    expect([message.calls, lost.aborted]).toEqual([['release'], true])
  })

  test('when the lease of a message ends, its consumer is told, and can no longer acknowledge the message', async () => {
    const consumer = consume(async (feed) => {
      feed.deliver(messageOf('a', 1), SETTLER)
      await never
    })
    const delivery = await first(consumer)
    const reason = await new Promise((resolve) => delivery.onLost(resolve))
    expect(reason).toMatchObject({ code: 'LEASE_LOST' })
    await expect(delivery.acknowledge({})).rejects.toMatchObject({ code: 'FENCED' })
    await consumer.return?.()
  })

  test('each lease of a consumer ends at its own time, also after it was extended or shortened', async () => {
    const run = async (feed: MessageFeed): Promise<void> => {
      for (const [id, lease] of Object.entries({ longer: 20, shorter: 3_600_000 }))
        feed.deliver(messageOf(id, lease), SETTLER)
      await never
    }
    const consumer = consumers.consume('q', { ...options, credit: 2 }, run)[Symbol.asyncIterator]()
    const [longer, shorter] = [await first(consumer), await first(consumer)]
    await longer.extend(3_600_000, {})
    await shorter.extend(40, {})
    await new Promise((resolve) => shorter.onLost(resolve))
    expect(longer.lost.aborted).toBe(false)
    await consumer.return?.()
  })

  test('closing the driver of a message broker gives all messages back first, and then ends each consumer with CLOSED', async () => {
    const closing = new Consumers()
    const message = messageOf('a')
    const consumer = closing
      .consume('q', options, async (feed) => {
        feed.deliver(message, SETTLER)
        await never
      })
      [Symbol.asyncIterator]()
    await first(consumer)
    const ended = consumer.next().catch((error: unknown) => error)
    await closing.close()
    expect(await ended).toMatchObject({ code: 'CLOSED' })
    expect(message.calls).toEqual(['release'])
  })
})
