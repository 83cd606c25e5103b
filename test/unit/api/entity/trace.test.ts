import { expect, test } from 'vitest'
import { defineEntity } from '../../../../src/api/entity/definition/define.ts'
import { defineQueue } from '../../../../src/api/message/queue.ts'
import type { SpanRecord } from '../../../../src/telemetry/span.ts'
import { openWorld } from './world.ts'

const orders = defineQueue<string>('orders')
const stock = defineEntity('stock', {
  state: () => ({ left: 1 }),
  handlers: {
    take: (self) => {
      if (self.state.left === 0) throw new RangeError('nothing is left')
      self.state.left--
    },
  },
})
const cart = defineEntity('cart', {
  state: () => ({ items: 0 }),
  handlers: {
    add: async (self, sku: string) => {
      await self.entity(stock, sku).take()
      self.emit(orders, sku)
      self.state.items++
    },
  },
  queries: { items: (self) => self.state.items },
})

test('the calls of entities, their writes and their messages belong to the trace of the caller', async () => {
  const spans: SpanRecord[] = []
  const { open, openTraced, until, pass } = openWorld()
  open(cart, stock)
  const troupe = openTraced(spans)
  const other = openTraced(spans, cart, stock)
  await pass(5000)
  other.queue(orders).work(() => undefined)
  spans.length = 0
  const add = (id: string) => troupe.trace('GET /', () => troupe.entity(cart, id).add(`sku-${id}`))
  for (const id of ['a', 'b', 'c', 'd', 'e', 'f']) await until(add(id))
  await pass(100)

  const server = spans.find(({ name, kind }) => name === 'cart/add' && kind === 'server')
  const parts = spans.filter(({ traceId }) => traceId === server?.traceId)
  const nameOf = (id: string | undefined) => parts.find(({ spanId }) => spanId === id)
  expect(nameOf(server?.parentId)).toMatchObject({
    name: 'cart/add',
    kind: 'client',
    attributes: { 'rpc.system.name': 'troupe', 'rpc.method': 'cart/add' },
  })
  expect(nameOf(nameOf(server?.parentId)?.parentId)?.name).toBe('GET /')
  const inner = parts.find(({ name, kind }) => name === 'stock/take' && kind === 'client')
  expect(inner?.parentId).toBe(server?.spanId)
  expect(parts.map(({ name }) => name)).toContain('process orders')
})

test('in a trace, the span of a failed call has the type of the error', async () => {
  const spans: SpanRecord[] = []
  const { openTraced, until } = openWorld()
  const troupe = openTraced(spans, stock)
  const take = () => troupe.trace('GET /', () => troupe.entity(stock, 'a').take())
  await until(take())
  await expect(until(take())).rejects.toThrow('nothing is left')
  await until(troupe.close())
  const failed = spans.filter(({ name, hasFailed }) => name === 'stock/take' && hasFailed === true)
  const types = Object.fromEntries(failed.map(({ kind, attributes }) => [kind, attributes['error.type']]))
  expect(types).toEqual({ client: 'RangeError', server: 'RangeError' })
})

test('each call that waits for an entity is a part of the trace of its own caller', async () => {
  const spans: SpanRecord[] = []
  const { openTraced, until, sleep } = openWorld()
  const slow = defineEntity('slow', {
    state: () => ({}),
    handlers: {
      first: () => sleep(100),
      next: (self) => self.entity(stock, 'a').take(),
    },
  })
  const troupe = openTraced(spans, slow, stock)
  const first = troupe.trace('first', () => troupe.entity(slow, 'a').first())
  const next = troupe.trace('next', () => troupe.entity(slow, 'a').next())
  await until(Promise.all([first, next]))
  await until(troupe.close())
  const traceOf = (name: string) => spans.find((span) => span.name === name)?.traceId
  expect(traceOf('stock/take')).toBe(traceOf('next'))
  expect(traceOf('stock/take')).not.toBe(traceOf('first'))
})

test('the shared commits of a busy entity are no part of the trace of its first caller', async () => {
  const spans: SpanRecord[] = []
  const { openTraced, until, pass } = openWorld()
  const counter = defineEntity('counter', { state: () => ({ n: 0 }), handlers: { add: (self) => ++self.state.n } })
  const troupe = openTraced(spans, counter)
  const add = () => troupe.entity(counter, 'a').add()
  await until(add())
  await pass(5000)
  await until(Promise.all([troupe.trace('first', add), add(), add()]))
  await until(troupe.close())
  const first = spans.find(({ name }) => name === 'first')
  expect(spans.filter(({ name, traceId }) => traceId === first?.traceId && name.startsWith('commit'))).toHaveLength(1)
})
