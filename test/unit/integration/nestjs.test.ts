/** The tests call the decorators as functions. The program of the guide uses their syntax. */

import { get } from 'node:http'
import { All, Controller, Get, Inject, Module, type ModuleMetadata, Req, Res, type Type } from '@nestjs/common'
import { NestFactory, REQUEST } from '@nestjs/core'
import { HealthCheckService, TerminusModule } from '@nestjs/terminus'
import { describe, expect, onTestFinished, test } from 'vitest'
import { createHandler } from '../../../src/entry/http.ts'
import {
  defineMap,
  defineQueue,
  defineTopic,
  defineWorkflow,
  type HandlerContext,
  memoryDriver,
  open,
  type QueueMessage,
  type Troupe,
} from '../../../src/entry/index.ts'
import {
  handleToken,
  InjectHandle,
  InjectTroupe,
  TROUPE,
  TroupeHealthIndicator,
  TroupeModule,
  Work,
} from '../../../src/entry/nestjs.ts'
import { gate } from './gate.ts'

const emails = defineQueue<string>('emails')
const visits = defineMap<number>('visits')
const QUIET = { logger: false, abortOnError: false } as const

function moduleOf(metadata: ModuleMetadata): Type {
  const type = class {}
  Module(metadata)(type)
  return type
}

function decorate(type: Type, method: string, ...decorators: readonly CallableFunction[]): void {
  for (const decorator of decorators)
    decorator(type.prototype, method, Object.getOwnPropertyDescriptor(type.prototype, method))
}

async function start({ imports = [], ...rest }: ModuleMetadata, options = {}) {
  const root = TroupeModule.forRoot({ driver: memoryDriver() }, options)
  const app = await NestFactory.create(moduleOf({ imports: [root, ...imports], ...rest }), QUIET)
  const troupe = app.get<Troupe>(TROUPE)
  // Before version 12, a second `close` runs all hooks again.
  onTestFinished(() => (troupe.signal.aborted ? undefined : app.close()))
  await app.listen(0, '127.0.0.1')
  return { app, troupe, url: await app.getUrl() }
}

class Mailer {
  readonly greeting = 'hello'

  send({ value }: QueueMessage<string>, context: HandlerContext): void {
    context.result(`${this.greeting} ${value}`)
  }
}
decorate(Mailer, 'send', Work(emails))

describe('TroupeModule', { tags: 'long' }, () => {
  test('a provider of another module gets the Troupe, and handles on a map, queue, topic and workflow', async () => {
    const [clicks, order] = [defineTopic('clicks'), defineWorkflow('order', async () => 1)]
    class Service {
      readonly given: readonly unknown[]
      constructor(...given: unknown[]) {
        this.given = given
      }
    }
    const definitions = [visits, emails, clicks, order]
    for (const [at, inject] of [InjectTroupe(), ...definitions.map(InjectHandle)].entries())
      inject(Service, undefined, at)
    const { app, troupe } = await start({
      imports: [moduleOf({ imports: [TroupeModule.forFeature(definitions)], providers: [Service] })],
    })
    const having = (method: string): unknown => expect.toSatisfy((handle) => typeof handle[method] === 'function')
    expect(app.get(Service).given).toEqual(['drain', 'get', 'send', 'publish', 'start'].map(having))
    await app.get(handleToken(visits)).set('ann', 1)
    expect((await troupe.map(visits).get('ann'))?.value).toBe(1)
  })

  test('forRootAsync takes an open Troupe from a factory, also in an application without a server', async () => {
    const settings = moduleOf({ providers: [{ provide: 'driver', useValue: memoryDriver() }], exports: ['driver'] })
    const root = TroupeModule.forRootAsync({
      imports: [settings],
      inject: ['driver'],
      useFactory: (driver) => open({ driver }),
    })
    const app = await NestFactory.createApplicationContext(moduleOf({ imports: [root], providers: [Mailer] }), QUIET)
    const troupe = app.get<Troupe>(TROUPE)
    expect(await troupe.queue(emails).request('ann')).toBe('hello ann')
    await app.close()
    expect(troupe.signal.aborted).toBe(true)
  })

  test('an inherited worker starts once, although its provider has an alias', async () => {
    class Inheriting extends Mailer {}
    const started: unknown[] = []
    const troupe = await open({ driver: memoryDriver() })
    const queue = troupe.queue.bind(troupe)
    troupe.queue = (definition) => {
      started.push(definition)
      return queue(definition)
    }
    const providers = [Inheriting, { provide: 'alias', useExisting: Inheriting }]
    const root = moduleOf({ imports: [TroupeModule.forRoot(troupe)], providers })
    await (await NestFactory.createApplicationContext(root, QUIET)).close()
    expect(started).toEqual([emails])
  })

  test('a provider with the scope of a request is created for each message', async () => {
    class Scoped {
      readonly #message: QueueMessage<string>
      constructor(message: QueueMessage<string>) {
        this.#message = message
      }
      send(_: unknown, context: HandlerContext): void {
        context.result(this.#message.value)
      }
    }
    Inject(REQUEST)(Scoped, undefined, 0)
    decorate(Scoped, 'send', Work(emails))
    const queue = (await start({ providers: [Scoped] })).troupe.queue(emails)
    expect([await queue.request('ann'), await queue.request('bob')]).toEqual(['ann', 'bob'])
  })

  test('Terminus reports the Troupe as up, and as down when the program retires', async () => {
    const { app, troupe } = await start({ imports: [TerminusModule.forRoot({ logger: false })] })
    const indicator = app.get(TroupeHealthIndicator)
    const check = () =>
      app.get(HealthCheckService).check([() => indicator.isReady(), () => indicator.isWritable('all')])
    expect(await check()).toMatchObject({ status: 'ok', info: { troupe: { status: 'up' }, all: { status: 'up' } } })
    await troupe.retire({ notice: 0 })
    const down = { status: 'down', reasons: [expect.stringContaining('CLOSED')] }
    await expect(check()).rejects.toMatchObject({ status: 503, response: { error: { troupe: down, all: down } } })
  })

  test('closing finishes the requests, then the workers, then other modules, and then closes the Troupe', async () => {
    const events: string[] = []
    const [asked, closing, working, answered] = [gate(), gate(), gate(), gate()]
    class Shop {
      async order(): Promise<unknown> {
        asked.open()
        await closing.opened
        return troupe.queue(emails).request('ann')
      }
      async send({ value }: QueueMessage<string>, context: HandlerContext): Promise<void> {
        if (value !== 'slow') return context.result('sent')
        working.open()
        await answered.opened
        await troupe.map(visits).set('slow', 1)
        events.push('worker')
      }
      async onApplicationShutdown(): Promise<void> {
        events.push(`database ${(await troupe.map(visits).get('slow'))?.value}`)
      }
    }
    Controller()(Shop)
    decorate(Shop, 'order', Get())
    decorate(Shop, 'send', Work(emails, { concurrency: 2 }))
    const { app, troupe, url } = await start({ controllers: [Shop] })
    const answer = fetch(url)
    await troupe.queue(emails).send('slow')
    await Promise.all([asked.opened, working.opened])
    const closed = app.close()
    while (app.getHttpServer().listening) await new Promise(setImmediate)
    const refusal = await new Promise((failed) => get(url, { agent: false }).on('error', failed))
    closing.open()
    events.push(await (await answer).text())
    answered.open()
    await closed
    expect([refusal, events]).toMatchObject([{ code: 'ECONNREFUSED' }, ['sent', 'worker', 'database 1']])
    expect(troupe.signal.aborted).toBe(true)
  })

  test('a deeply imported module can await a worker at its start, and use the Troupe at its end', async () => {
    const events: unknown[] = []
    const troupe = await open({ driver: memoryDriver() })
    const hooks = {
      onApplicationBootstrap: async () => events.push(await troupe.queue(emails).request('ann')),
      onApplicationShutdown: () => events.push(troupe.signal.aborted),
    }
    const deep = moduleOf({ imports: [moduleOf({ providers: [Mailer, { provide: 'hooks', useValue: hooks }] })] })
    const root = moduleOf({ imports: [moduleOf({ imports: [deep] }), TroupeModule.forRoot(troupe)] })
    await (await NestFactory.createApplicationContext(root, QUIET)).close()
    expect(events).toEqual(['hello ann', false])
  })

  test("a controller serves the HTTP API behind NestJS's body parser, and its stream delays no shutdown", async () => {
    class Operations {
      serve(...given: Parameters<typeof handler>): void {
        handler(...given)
      }
    }
    Controller('ops')(Operations)
    for (const [at, parameter] of [Req(), Res()].entries()) parameter(Operations.prototype, 'serve', at)
    decorate(Operations, 'serve', All(['', ':a/:b']))
    const { app, troupe, url } = await start({ controllers: [Operations] }, { timeout: 2 ** 31 })
    const handler = createHandler(troupe, { path: '/ops', authorize: () => ({ name: 'ann', grants: ['admin'] }) })
    const headers = { 'content-type': 'application/json' }
    await fetch(`${url}/ops/api/value?map=carts&key=ann`, { method: 'PUT', headers, body: '["tea"]' })
    expect((await troupe.map(defineMap('carts')).get('ann'))?.value).toEqual(['tea'])
    const stream = await fetch(`${url}/ops/api/live?get=queues`)
    await app.close()
    expect(stream.status).toBe(200)
  })

  test.each([
    [() => Work('emails' as never), '`queue` must be the result of defineQueue()'],
    [() => InjectHandle('emails' as never), '`definition` must be the result of defineMap()'],
    [() => TroupeModule.forFeature(emails as never), '`definitions` must be an array'],
    [() => TroupeModule.forRootAsync({} as never), '`useFactory` must be a function'],
    [() => TroupeModule.forRoot({}, { timeout: -1 }), '`timeout` must be'],
  ])('the wrong call %s is refused at once', (call, message) => {
    expect(call).toThrow(message)
  })
})
