import { once } from 'node:events'
import { createServer } from 'node:http'
import type { AddressInfo } from 'node:net'
import { afterEach, expect, test } from 'vitest'
import { postgres } from '../../src/adapter/postgres/postgres.ts'
import { createHandler } from '../../src/entry/http.ts'
import { defineActor, defineQueue, type OpenOptions, open, type Troupe } from '../../src/entry/index.ts'
import { endAll, freePorts, OsProcess } from './os-process.ts'
import { Postgres } from './postgres.ts'

const SECRET = 'a secret of this test, which is long enough'
const emails = defineQueue<string>('emails')
const echo = defineActor('echo', { state: () => 0, handlers: { say: (_, text: string) => text } })
const closings: (() => unknown)[] = []

afterEach(async () => {
  for (const close of closings.splice(0).reverse()) await close()
  await endAll()
})

type Ask = (path: string, body?: object) => Promise<Record<string, never>>

async function mounted(options: object): Promise<{ readonly troupe: Troupe; readonly ask: Ask }> {
  const troupe = await open({ secret: SECRET, ...options } as OpenOptions)
  const handler = createHandler(troupe, { authorize: () => ({ name: 'ann', grants: ['admin'] }) })
  const server = createServer(handler).listen(0, '127.0.0.1')
  closings.push(() => troupe.close().finally(() => server.close().closeAllConnections()))
  await once(server, 'listening')
  const ask: Ask = async (path, body) => {
    const post = body && { method: 'POST', headers: { 'content-type': 'application/json' }, body: JSON.stringify(body) }
    const answer = await fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}/api/${path}`, post)
    return answer.json() as never
  }
  return { troupe, ask }
}

test('on SIGTERM a Fastify application answers its request, finishes its message, and exits with code 0', async () => {
  const application = new OsProcess(process.execPath, ['test/process/fastify-application.cjs'])
  await application.says('\n')
  const answer = fetch(application.stdout.trim())
  await application.says('working')
  const { code, stdout } = await application.end('SIGTERM')
  expect(await (await answer).text()).toBe('sent')
  expect([code, stdout.split('\n').slice(2, -1).sort()]).toEqual([0, ['closed', 'worked']])
})

test.each([
  ['without the option `http`', {}],
  ['beside the option `http`', { http: '127.0.0.1:0' }],
])('the handlers of a node %s and of its client show traces and actors of both', async (_, options) => {
  const address = `127.0.0.1:${(await freePorts(1))[0]}`
  const node = await mounted({ listen: address, ...options })
  const client = await mounted({ connect: [address] })
  for (const [name, { troupe }] of Object.entries({ node, client })) {
    await troupe.spawn(echo, { name: `echo-of-${name}` })
    for (const { ask } of [node, client]) {
      const traces = async (): Promise<unknown> => {
        await troupe.trace(`work of ${name}`, () => troupe.queue(emails).send('ann'))
        return ask(`traces?filter=work+of+${name}&limit=1`)
      }
      await expect.poll(traces, { interval: 300 }).toMatchObject({ items: [{}], silent: [] })
      await expect.poll(async () => JSON.stringify(await ask('actors'))).toContain('echo')
    }
  }
  expect(await client.ask('series?names=troupe_resident_bytes')).toMatchObject({ silent: [] })
})

test.skipIf(Postgres.programs() === undefined)(
  'on PostgreSQL, a worker receives a message through one replica and acknowledges it through another',
  async () => {
    const server = await Postgres.start()
    closings.push(() => server.end())
    const one = await mounted({ driver: postgres(server.address) })
    const other = await mounted({ driver: postgres(server.address) })
    await one.troupe.queue(emails).send('ann')
    const { messages = [] } = await one.ask('receive?queue=emails&wait=20000&lease=600000', {})
    const [{ receipt } = expect.unreachable()] = messages as { receipt: string }[]
    await expect
      .poll(() => other.ask('settle?queue=emails', { receipt, outcome: 'acknowledge' }))
      .not.toHaveProperty('error')
    expect(await one.troupe.queue(emails).stats()).toMatchObject({ waiting: 0, leased: 0 })
    await one.troupe.drain()
    expect(await other.ask('queue?queue=emails')).toMatchObject({ queue: 'emails' })
  },
)
