import { once } from 'node:events'
import { createServer, type Server } from 'node:http'
import { connect, createServer as createHttp2Server } from 'node:http2'
import type { AddressInfo, Server as NetServer } from 'node:net'
import express from 'express'
import fastify from 'fastify'
import { describe, expect, onTestFinished, test } from 'vitest'
import { defineTopic, memoryDriver, open } from '../../../../src/entry/index.ts'
import { type EventReply, serveEvents } from '../../../../src/entry/sse.ts'
import { EventClient, reset, resuming } from './client.ts'

type Serve = (response: EventReply) => Promise<void>

async function urlOf(server: NetServer): Promise<string> {
  await once(server.listen(0, '127.0.0.1'), 'listening')
  onTestFinished(() => void server.close())
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`
}

async function newsTopic() {
  const troupe = await open({ driver: memoryDriver() })
  onTestFinished(() => troupe.close())
  return troupe.topic(defineTopic('news'))
}

const SERVERS: Record<string, (serve: Serve) => Promise<Server>> = {
  'node:http': async (serve) => createServer((_, response) => void serve(response.setHeader('x-own', 'kept'))),
  Express: async (serve) => createServer(express().get('/', (_, response) => serve(response.set('x-own', 'kept')))),
  Fastify: async (serve) => {
    const app = fastify().get('/', (_, reply) => serve(reply.header('x-own', 'kept')))
    await app.ready()
    return app.server
  },
}

describe.each(Object.entries(SERVERS))('with %s', { tags: 'long' }, (_, create) => {
  test('a stream has the headers of the application, ends when its client leaves, and resumes', async () => {
    const topic = await newsTopic()
    const streams: Promise<void>[] = []
    const url = await urlOf(await create((response) => (streams[streams.length] = serveEvents(topic, response))))
    const first = new EventClient(await fetch(url))
    expect(Object.fromEntries(first.response.headers)).toMatchObject({
      'content-type': 'text/event-stream',
      'x-own': 'kept',
    })
    expect(await first.next()).toEqual(reset('new'))
    await first.close()
    await streams[0]
    await topic.publish('missed')
    expect(await new EventClient(await fetch(url, resuming(first.lastId))).values(1)).toEqual(['missed'])
    expect((await fetch(url, { method: 'HEAD' })).status).toBe(200)
    await streams[2]
  })

  test('an open stream does not keep its server from closing', async () => {
    const topic = await newsTopic()
    const server = await create((response) => serveEvents(topic, response))
    const client = new EventClient(await fetch(await urlOf(server)))
    await client.next()
    await once(server.close(), 'close')
    expect(await client.next()).toBeUndefined()
  })
})

test('Fastify answers a wrong option with its own error', { tags: 'long' }, async () => {
  const topic = await newsTopic()
  const app = fastify().get('/', (_, reply) => serveEvents(topic, reply, { retry: -1 }))
  expect((await app.inject('/')).json()).toMatchObject({ statusCode: 500, code: 'INVALID_ARGUMENT' })
})

test('a stream works over HTTP/2', async () => {
  const topic = await newsTopic()
  await topic.publish('first')
  const server = createHttp2Server((_, response) => void serveEvents(topic, response, { from: 'earliest' }))
  const session = connect(await urlOf(server))
  onTestFinished(() => session.destroy())
  let text = ''
  session.request().on('data', (chunk) => (text += chunk))
  await expect.poll(() => text).toContain('data: "first"\n\n')
})
