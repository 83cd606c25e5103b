/** The code that the test adds to each page, so that the code blocks of the page make one program. */

import { expect } from 'vitest'
import { EtcdServer, hasEtcd } from '../adapter/etcd-server.ts'
import { hasNats, NatsServer } from '../adapter/nats-server.ts'

export interface Page {
  /** Code that a page expects its reader to have. */
  readonly reader?: string
  /** The last lines of the program. */
  readonly end?: string
  /** The output of the program. */
  readonly prints?: readonly unknown[]
  /** The program needs a server of this engine, and is only compiled where that is not installed. */
  readonly needs?: keyof typeof SERVERS
  /** The program runs in the tests of its engine in `test/adapter/`, where a server runs already. */
  readonly isOnlyCompiled?: boolean
}

/**
 * The engines that pages use. `start` returns a server that runs, with the addresses that it has instead of those of the
 * page.
 */
export const SERVERS = {
  etcd: {
    isInstalled: hasEtcd,
    async start(): Promise<PageServer> {
      const server = await EtcdServer.start()
      return { addresses: { 'http://127.0.0.1:2379': server.address }, end: () => server.end() }
    },
  },
  nats: {
    isInstalled: hasNats,
    async start(): Promise<PageServer> {
      const server = await NatsServer.start()
      const addresses = { 'nats://127.0.0.1:4222': server.address, 'http://127.0.0.1:8222': server.monitor }
      return { addresses, end: () => server.end() }
    },
  },
}

export interface PageServer {
  readonly addresses: Readonly<Record<string, string>>
  end(): Promise<void>
}

const WAIT = 'await new Promise((again) => setTimeout(again, 20))'
const CLOSE = 'await troupe.close()'

/** Each page with TypeScript, by its path. */
export const PAGES: Readonly<Record<string, Page>> = {
  'docs/guide/actors/actors.md': {
    end: CLOSE,
    prints: ['42', 'title: numbers', 'one', 'two', 'true welcome'],
  },
  'docs/guide/actors/actors-in-a-cluster.md': {
    reader: `
      import { open } from 'troupe'
      import { memoryDriver } from 'troupe/driver'
      const driver = memoryDriver()
      const [worker, troupe] = [await open({ driver }), await open({ driver })]`,
    end: `${WAIT}; await worker.close(); ${CLOSE}`,
    prints: ['1', '42', "[ 'ann' ]", 'ann reads: hello'],
  },
  'docs/guide/actors/supervision.md': {
    end: CLOSE,
    prints: ['5', 'order 1 of ann', 'to ann'],
  },
  'docs/guide/actors/entities.md': {
    end: `
      console.log('items', (await troupe.entity(cart, 'cart-42').items()).join(' '))
      ${CLOSE}`,
    prints: ["cart-42 { items: [ 'sku-1', 'sku-2' ] }", 'items sku-1 sku-2'],
  },
  'docs/guide/actors/entity-timers.md': {
    end: `
      const bank = await open({ entities: [payer, payee] })
      await bank.entity(payer, 'ann').transfer('bob', 30)
      while (!(await bank.entities(payee).exists('bob'))) ${WAIT}
      console.log((await bank.entities(payee).inspect('bob'))?.state)
      await bank.close()
      ${CLOSE}`,
    prints: ['{ balance: 30 }'],
  },
  'docs/guide/workflows/workflows.md': {
    reader: `
      import { memoryDriver } from 'troupe'
      interface Order { customer: string; item: string }
      const stock = { reserve: async (_: Order) => ({ parcel: 'parcel 1' }), release: async (_: { parcel: string }) => {} }
      async function pay({ customer }: Order, key: string, _?: AbortSignal) { if (customer === 'bob') throw new Declined(); return key }
      async function refund(_: string) {}
      async function remind(_: string) {}
      async function priceAt(shop: string, item: string) { return shop.charAt(0) + item.length }
      const billed: number[] = []
      async function bill(month: number) { billed.push(month) }`,
    end: `
      await troupe.close()
      const again = await open({ dataDir: './data', workflows: [approval] })
      console.log(await again.workflow(approval).run('trip-3').result())
      await again.close()
      const other = await open({ driver: memoryDriver(), workflows: [payment, review, quote, basket, subscription, archive] })
      await (await other.workflow(archive).start(1)).result()
      console.log(await (await other.workflow(payment).start({ customer: 'bob', item: 'tea' })).result())
      console.log(...(await (await other.workflow(basket).start(['tea', 'cake'], { id: 'a' })).result()))
      console.log(await (await other.workflow(review).startAndSignal('review-a', { item: 'tea,cake' }, 'rated', 4)).result())
      await other.workflow(subscription).start(1)
      while (billed.length === 0) ${WAIT}
      await other.close()`,
    prints: ['parcel 1', 'true', 'copying page 0', 'declined', 'n3 s3 n4 s4', 'tea,cake: 4 stars'],
  },
  'docs/guide/workflows/sagas.md': {
    reader: `
      import { memoryDriver } from 'troupe'
      async function book(what: string) { return what }
      async function unbook(booking: string) { console.log('unbooked', booking) }
      async function charge(_: number, __: string) {}
      async function voidIfPaid(_: string) {}
      async function lock(car: string) { console.log('locked', car) }`,
    end: `
      const other = await open({ driver: memoryDriver(), workflows: [checkout, sale, rental, stay] })
      console.log(await (await other.workflow(stay).startAndSignal('a', undefined, 'accepted')).result())
      await other.map(stock).set('tea', 3)
      await (await other.workflow(checkout).start(500)).result()
      await (await other.workflow(sale).start('tea')).result()
      console.log((await other.map(stock).get('tea'))?.value)
      const rented = await other.workflow(rental).start('the van')
      while ((await rented.status())?.state !== 'waiting') ${WAIT}
      await rented.cancel()
      await rented.result().catch((error) => console.log(error.code))
      await other.close()
      ${CLOSE}`,
    prints: [
      'unbooked hotel in Rome',
      'unbooked flight to Rome',
      'no car is left',
      'suite',
      '2',
      'locked the van',
      'CANCELLED',
    ],
  },
  'docs/guide/workflows/updates.md': { end: CLOSE, prints: ['300', 'false'] },
  'docs/guide/workflows/streams.md': {
    reader: `
      let asked = 0
      async function* askModel(_question: string, _signal: AbortSignal) {
        yield 'Sencha '
        if (asked++ === 0) throw new Error('the model is overloaded')
        yield* ['is ', 'green.']
      }`,
    end: CLOSE,
    prints: ['Sencha is green.'],
  },
  'docs/guide/workflows/starts-and-limits.md': {
    reader: `
      import { memoryDriver } from 'troupe'
      const mailed: string[] = []
      async function mail(user: string) { return 'mailed ' + mailed[mailed.push(user) - 1] }
      async function render({ tenant }: { tenant: string }) { return 'report of ' + tenant }`,
    end: `
      while (!mailed.includes('ann')) ${WAIT}
      console.log(await troupe.workflow(welcome).run('welcome-ann').result())
      const other = await open({ driver: memoryDriver(), workflows: [report] })
      console.log(await (await other.workflow(report).start({ tenant: 'acme' })).result())
      await other.close()
      ${CLOSE}`,
    prints: ['mailed ann', 'report of acme'],
  },
  'docs/guide/workflows/operate.md': {
    reader: `
      const done = new Set<string>()
      async function check(_: string) { done.add('check') }
      async function reserve(_: string) { done.add('reserve') }`,
    end: `
      await again.result()
      console.log(status?.id, events[0]?.type, ...done, (await again.status())?.version)
      ${CLOSE}`,
    prints: ['order-8', 'order-7 start check reserve 2'],
  },
  'docs/guide/start/frameworks.md': {
    reader: `
      import { once } from 'node:events'
      const port = 0`,
    end: `
      await once(server, 'listening')
      const url = 'http://127.0.0.1:' + (server.address() as { port: number }).port
      for (const path of ['/welcome/ann', '/ready']) console.log(await (await fetch(url + path)).text())
      server.close()
      ${CLOSE}`,
    prints: ['sent to ann', 'OK'],
  },
  'docs/guide/frameworks/fastify.md': {
    reader: `
      const delivered: string[] = []
      function deliver(to: string) { delivered.push(to) }`,
    end: `
      console.log((await app.inject({ method: 'POST', url: '/welcome/ann' })).statusCode, (await app.inject('/ready')).statusCode)
      while (delivered.length === 0) ${WAIT}
      await app.close()
      console.log(...delivered, troupe.signal.aborted)`,
    prints: ['202 200', 'ann true'],
  },
  'docs/guide/frameworks/nestjs.md': {
    reader: `
      import { TerminusModule } from '@nestjs/terminus'
      import { memoryDriver } from 'troupe'
      const delivered: string[] = []
      async function deliver(to: string) { delivered.push(to) }
      class Settings { nodes = ['127.0.0.1:7400'] }
      class SettingsModule {}`,
    end: `
      await app.listen(0, '127.0.0.1')
      await fetch(await app.getUrl() + '/welcome/ann', { method: 'POST' })
      while (delivered.length === 0) ${WAIT}
      await app.close()
      @Module({ imports: [TroupeModule.forRoot({ driver: memoryDriver() }), TerminusModule], controllers: [ReadyController] })
      class Checked {}
      const other = await NestFactory.create(Checked, { logger: false })
      await other.listen(0, '127.0.0.1')
      console.log(...delivered, (await fetch(await other.getUrl() + '/ready')).status)
      await other.close()`,
    prints: ['ann 200'],
  },
  'docs/guide/frameworks/mount.md': {
    reader: `
      import { once } from 'node:events'
      import { Module } from '@nestjs/common'
      import { NestFactory } from '@nestjs/core'
      import { TroupeModule } from 'troupe/nestjs'
      const userOf = ({ headers }: { headers: { cookie?: string } }) => headers.cookie ? { email: 'ann', isAdmin: false } : undefined
      class LoginGuard { canActivate() { return true } }`,
    end: `
      @Module({ imports: [TroupeModule.forRoot(troupe)], controllers: [OpsController] })
      class Ops {}
      const nest = await NestFactory.create(Ops, { logger: false })
      await nest.init()
      await fastify.ready()
      for (const each of [createServer(app), server, fastify.server, nest.getHttpServer()]) {
        await once(each.listen(0, '127.0.0.1'), 'listening')
        const url = 'http://127.0.0.1:' + each.address().port + '/ops'
        const headers = { cookie: 'ann', 'x-key': 'a secret' }
        console.log((await fetch(url, { headers })).status, (await fetch(url)).status)
        each.close()
      }
      await nest.close()`,
    prints: ['200 401', '200 401', '200 401', '200 401'],
  },
  'docs/guide/operate/namespaces.md': { end: 'await shop.close()' },
  'docs/guide/engines/overview.md': { end: CLOSE, needs: 'etcd' },
  'docs/guide/engines/etcd.md': {
    end: `console.log((await troupe.map(defineMap('users')).get('ann'))?.value, lock.name); ${CLOSE}`,
    prints: ["{ name: 'Ann' } nightly"],
    needs: 'etcd',
  },
  'docs/guide/engines/nats.md': {
    end: `await new Promise((again) => setTimeout(again, 500)); ${CLOSE}`,
    prints: ['to ann'],
    needs: 'nats',
  },
  'docs/guide/data/from-redis.md': {
    end: CLOSE,
    prints: ['ann 7', "{ email: 'ann@example.org' }", "[ 'bob', 'ann' ]"],
  },
  'docs/guide/messages/threads.md': {
    reader: `
      import { readFileSync, writeFileSync } from 'node:fs'
      const page = readFileSync(new URL('${new URL('../../docs/guide/messages/threads.md', import.meta.url).href}'), 'utf8')
      writeFileSync(new URL('./primes.mjs', import.meta.url), String(/^export default.*?^}/ms.exec(page)))`,
    end: `await searches.request(100); console.log((await troupe.map(largest).get('100'))?.value); ${CLOSE}`,
    prints: ['1229', '97'],
  },
  'docs/guide/data/fencing.md': {
    reader: `
      import { createServer } from 'node:http'
      const server = createServer((request, response) => fenced(request, response, () => void response.end('sent')))
      await new Promise<void>((listening) => server.listen(0, '127.0.0.1', listening))
      const { port } = server.address() as { port: number }
      const url = 'http://127.0.0.1:' + port
      const client = { query: async (_: string, values: unknown[]) => ({ rowCount: values.length - 1 }) }
      const [update, id] = ['UPDATE …', 7]`,
    end: `
      const newer = await troupe.lock('billing')
      for (const { sequencer } of [newer, lock]) {
        const answer = await fetch(url, { headers: { 'x-fence': sequencer } })
        console.log(answer.status, await answer.text())
      }
      server.close()
      ${CLOSE}`,
    prints: ['200 sent', '412 another process holds the lock'],
  },
  'docs/guide/operate/tracing.md': {
    reader: `
      import { createServer, type ServerResponse } from 'node:http'
      import { defineQueue, open } from 'troupe'
      const troupe = await open()
      const answer = async (_: unknown, response: ServerResponse) => {
        await troupe.queue(defineQueue('orders')).send('order 1')
        response.end('accepted')
      }`,
    end: `
      await new Promise<void>((listening) => server.listen(0, '127.0.0.1', listening))
      const { port } = server.address() as { port: number }
      console.log(await (await fetch('http://127.0.0.1:' + port)).text())
      server.close()
      ${CLOSE}`,
    prints: ['accepted'],
  },
  'docs/guide/operate/containers.md': {
    reader: `
      import { open } from 'troupe'
      const troupe = await open()`,
    end: `
      await new Promise<void>((listening) => server.listen(0, '127.0.0.1', listening))
      const { port } = server.address() as { port: number }
      console.log((await fetch('http://127.0.0.1:' + port)).status)
      server.close()
      ${CLOSE}`,
    prints: ['200'],
  },
  'docs/guide/messages/from-bullmq.md': {
    reader: 'async function deliver(template: string, { to }: { to: string }) { return template + " for " + to }',
    end: CLOSE,
    prints: ['welcome for ann@example.org'],
  },
  'docs/guide/data/locks-and-elections.md': {
    reader: `
      let made = 0
      async function plan() { made += 1; return 'work ' + made }
      let migrations = 0
      async function migrate() { migrations += 1; return 'version ' + (migrations + 1) }
      async function read() {}`,
    end: `
      ending.catch((error) => { if (error.code !== 'CLOSED' && error.code !== 'OUTCOME_UNKNOWN') throw error })
      while (made < 2) ${WAIT}
      console.log('planned', 'with', version)
      ${CLOSE}`,
    prints: ['held by till-3 with 0 in line', 'planned with version 2'],
  },
  'docs/guide/data/eventual-maps.md': {
    end: `
      console.log((await notes.get('todo'))?.values.length)
      ${CLOSE}`,
    prints: ['bob room 7', '2', '1', '1'],
  },
  'docs/guide/data/expiry-and-counters.md': { end: CLOSE, prints: ['7 4711', 'true 4 0'] },
  'docs/guide/data/caching.md': {
    end: CLOSE,
    // After a pause of a second between two reads, the second one asks the leader too.
    prints: [expect.stringMatching(/^90 (cached|linearizable)$/), '<h1>/about</h1>'],
  },
  'docs/guide/data/values.md': { end: CLOSE, prints: ['https://example.com/'] },
  'docs/guide/data/definitions.md': { end: CLOSE, prints: ['1 7'] },
  'docs/guide/frameworks/sessions.md': { reader: "const secret = 's'.repeat(32)", end: CLOSE },
  'docs/guide/frameworks/rate-limits.md': {
    end: `console.log((await fastify.inject().post('/login')).headers['x-ratelimit-remaining']); ${CLOSE}`,
    prints: ['4'],
  },
  'docs/guide/frameworks/nestjs-throttler.md': {
    reader: `
      import { NestFactory } from '@nestjs/core'
      import { getStorageToken } from '@nestjs/throttler'`,
    end: `
      const app = await NestFactory.createApplicationContext(AppModule, { logger: false })
      console.log((await app.get(getStorageToken()).increment('ann', 1000, 1, 0, 'default')).totalHits)
      await app.close()`,
    prints: ['1'],
  },
  'docs/guide/frameworks/rate-limiter-flexible.md': { end: CLOSE, prints: ['4 attempts left'] },
  'docs/guide/frameworks/keyv.md': { end: CLOSE, prints: ['90 250'] },
  'docs/guide/frameworks/unstorage.md': { end: `await unwatch(); ${CLOSE}`, prints: ["[ 'users:ann' ]"] },
  'docs/guide/frameworks/server-sent-events.md': {
    end: `console.log((await GET(new Request('http://localhost'))).headers.get('content-type')); ${CLOSE}`,
    prints: ['text/event-stream'],
  },
  'docs/guide/data/registers.md': { end: CLOSE, prints: ['false'] },
  'docs/guide/data/network-partitions.md': {
    end: CLOSE,
    prints: [
      'write stock: linearizable',
      'read stock: linearizable',
      'write carts: eventual',
      'write flags: linearizable',
    ],
  },
  'docs/guide/data/transactions.md': { end: CLOSE, prints: ['70', '100', '1'] },
  'docs/guide/data/sharding.md': {
    end: CLOSE,
    prints: ['2026-07-01/a', 'acme n1 n1', 'acme/cart-1 3'],
  },
  'docs/guide/data/maps.md': {
    reader: `
      const shown: string[] = []
      function show(key: string, { cents }: { cents: number }) { shown.push(key + ' ' + cents) }`,
    end: `
      while (shown.length === 0) { await map.set('de/zoe', { owner: 'Zoe', cents: 1 }); ${WAIT} }
      console.log(existed, shown.length > 0)
      ${CLOSE}
      await following`,
    prints: ['de/ann 220', 'de/eve 0', 'de/eve', 'de/ann', 'de/ann', 'de/eve', 'accounts 2', 'people 1', 'false true'],
  },
  'docs/guide/data/consistency.md': { end: CLOSE, prints: ['linearizable 1 memory'] },
  'docs/guide/messages/queues.md': {
    reader: `
      const delivered: string[] = []
      async function deliver({ to }: { to: string }, _: { signal: AbortSignal }) { delivered.push(to) }`,
    end: `
      while (delivered.length < 2) ${WAIT}
      console.log(delivered.sort().join(', '))
      await worker.drain()
      ${CLOSE}`,
    prints: ['ann@example.org, eve'],
  },
  'docs/guide/messages/flows.md': {
    reader: `
      const bound: unknown[] = []
      function bind(pages: readonly unknown[]) { bound.push(...pages) }`,
    end: `
      while (bound.length < 3) ${WAIT}
      console.log(bound.join(', '), 'and', total)
      ${CLOSE}`,
    prints: ['page 1, page 2, page 3 and 42'],
  },
  'docs/guide/messages/history.md': {
    reader: "async function deliver(to: string) { return 'sent to ' + to }",
    end: CLOSE,
    prints: ['the worker says: sent to ann@example.org'],
  },
  'docs/guide/messages/retries.md': { end: CLOSE, prints: ['0 of 0, 0 moved'] },
  'docs/guide/engines/kafka.md': { isOnlyCompiled: true },
  'docs/guide/engines/postgres-hosting.md': { isOnlyCompiled: true },
  'docs/guide/engines/combine.md': { isOnlyCompiled: true },
  'docs/guide/engines/postgres-transactions.md': { isOnlyCompiled: true },
  'docs/guide/engines/postgres.md': { isOnlyCompiled: true },
  'docs/guide/engines/rabbitmq.md': { isOnlyCompiled: true },
  'docs/guide/engines/sqs.md': { isOnlyCompiled: true },
  'docs/guide/engines/tools.md': { isOnlyCompiled: true },
  'docs/guide/engines/redis.md': { isOnlyCompiled: true },
  'docs/guide/messages/schedules.md': {
    reader: 'async function report(_: { kind: string }, __: number | undefined) {}',
    end: `console.log((await troupe.schedules.list()).map(({ id }) => id).join(', ')); ${CLOSE}`,
    prints: [
      ...['beat', 'closing', 'new-year', 'nightly', 'payroll', 'quarter'].map((id) =>
        expect.stringMatching(new RegExp(`^${id} \\d+`)),
      ),
      'beat, closing, nightly, payroll, quarter, sync',
    ],
  },
  'docs/guide/start/testing.md': {
    end: `await other.close(); ${CLOSE}`,
    prints: ['false Error: seat 1 was sold twice'],
  },
  'docs/guide/start/testing-workflows.md': {
    end: CLOSE,
    prints: [
      expect.stringMatching(/^after a kill after the commit of the start .* calls `Math.random\(\)` outside a step/),
      expect.stringMatching(/^run 'order-7' .*: the history has step 'charge', but the code asks for step 'screen'/),
    ],
  },
  'docs/guide/messages/topics.md': {
    reader: `async function bill(value: { id: number }) { console.log('bill for', value.id) }`,
    end: CLOSE,
    prints: ['bill for 7', '90'],
  },
  'docs/guide/engines/write-a-driver.md': {
    end: `console.log((await troupe.map(defineMap('users')).get('ann'))?.value); ${CLOSE}`,
    prints: ["{ name: 'Ann' }"],
  },
  'docs/reference/errors.md': {
    reader: `
      import { defineMap, open } from 'troupe'
      const troupe = await open()
      const map = troupe.map(defineMap('users'))
      const [value, ifRevision] = ['Ann', 1n]`,
    end: CLOSE,
    prints: ['now at 0n'],
  },
}

/**
 * Declarations for the examples of the API reference, which are compiled and not run. Names that are declared nowhere,
 * such as the functions of an application, may have any type.
 */
export const API_READER = `
  import type { IncomingMessage, ServerResponse } from 'node:http'
  import * as z from 'zod'
  import type { Driver, EntitySelf, EventualMap, PaxosMap, ProcessSelf, QueueDefinition, Troupe, TroupeMap, TroupeQueue, TroupeTopic, WorkflowRun } from 'troupe'
  import { crdt, defineActor, defineAgent, defineDynamicSupervisor, defineEntity, defineMachine, defineMap, defineQueue, defineRegistry, defineSupervisor, defineTask, defineTopic, defineWorkflow, exponentialDelay, fixedDelay, handleSignals, inThread, isTroupeError, linearDelay, memoryDriver, open, openNow, readSequencer } from 'troupe'
  import { keyValueConformance } from 'troupe/driver'
  import { checkLinearizable, History, replayRuns, saveRuns, simulate, simulateApplication, simulateWorkflow, simulateWorkload } from 'troupe/simulation'
  declare const troupe: Troupe, driver: Driver, signal: AbortSignal, error: unknown, request: IncomingMessage, response: ServerResponse
  declare const map: TroupeMap<any>, queue: TroupeQueue<any>, topic: TroupeTopic<any>
  declare const renders: QueueDefinition<number>
  const credits = defineMap<number>('credits', { placement: 'shop' })
  declare const notes: EventualMap<string>, visits: PaxosMap<number>
  const post = crdt.object({ likes: crdt.counter(), tags: crdt.set<string>() })
  const posts = troupe.map(defineMap('posts', { consistency: 'eventual', merge: post }))
  declare const self: EntitySelf<unknown>
  const cart = defineEntity('cart', {
    state: () => ({ items: [] as string[] }),
    handlers: { add: (self, sku: string) => self.state.items.push(sku) },
  })
  const order = defineWorkflow('order', (run: WorkflowRun, _: unknown) => run.signal('confirmed'))
  declare let cursor: string
  const OrderEvent = z.object({ id: z.number() })`
