/** Consumer groups over HTTP. */

import { beforeEach, expect, test } from 'vitest'
import { defineTopic } from '../../../../../src/api/message/topic.ts'
import type { BatchAnswer } from '../../../../../src/tool/server/schema/answer/topics.ts'
import { type EntityWorld, openWorld } from '../../../api/entity/world.ts'
import { type AskOptions, TestApi } from '../api.ts'
import { openApiWorld } from '../cluster-api.ts'

const events = defineTopic('events', { partitions: 1 })
const GROUP = '?topic=events&group=billing'

let world: EntityWorld
let api: TestApi
beforeEach(async () => {
  world = openWorld()
  api = await world.until(TestApi.open(world.time, { driver: world.driver, seed: 1000 }))
  await world.until(api.troupe.topic(events).publishAll(['a', 'b', 'c']))
})

const get: TestApi['get'] = (...given) => world.until(api.get(...given))
const ask = (place: string, options?: AskOptions) => world.until(api.ask(place, options))
const query = (more: Record<string, string | undefined>) =>
  `${GROUP}&${new URLSearchParams(more as Record<string, string>)}`
const receive = async (more: Record<string, string> = {}) => {
  const { records, ...rest } = await get('POST /api/group/receive', query({ limit: '2', wait: '1000', ...more }))
  return { ...rest, values: records.map(({ value }) => value) }
}
const members = async () => (await world.until(api.troupe.topic(events).groups()))[0]?.members.length

test('a member gets the same batch until it commits it, and a repeated commit does not commit the next batch', async () => {
  const { member, receipt, values } = await receive()
  expect(values).toEqual(['a', 'b'])
  expect(await receive({ member })).toEqual({ member, receipt, values })
  expect(await get('POST /api/group/commit', query({ receipt }))).toEqual({ changed: 2 })
  expect(await receive({ member })).toMatchObject({ member, values: ['c'] })
  expect(await get('POST /api/group/commit', query({ receipt }))).toEqual({ changed: 0 })
  expect(await get('GET /api/topic', '?topic=events')).toMatchObject({ groups: [{ partitions: [{ committed: 2 }] }] })
})

test('a record that comes between two requests of a member is not lost', async () => {
  const { member, ...empty } = await receive({ from: 'latest' })
  expect(empty).toEqual({ values: [] })
  await world.until(api.troupe.topic(events).publish('d'))
  await world.pass(500)
  expect(await receive({ member })).toMatchObject({ member, values: ['d'] })
})

test('a silent member ends with its lease: its commit is refused, and its next request joins again', async () => {
  const { member, receipt } = await receive({ lease: '1000' })
  await world.pass(1_100)
  expect(await members()).toBe(0)
  expect(await ask(`POST /api/group/commit${query({ receipt })}`)).toMatchObject({ status: 409 })
  const again = await receive({ member })
  expect(again.member).not.toBe(member)
  expect(again.values).toEqual(['a', 'b'])
})

test('a member that waits for longer than its lease stays in its group', async () => {
  const { member } = await receive({ from: 'latest', lease: '1000' })
  expect(await receive({ member, lease: '1000', wait: '5000' })).toEqual({ member, values: [] })
})

test('a request whose member ends during the wait joins again, and waits only for the rest of its time', async () => {
  const { member } = await receive({ from: 'latest' })
  const began = world.time.now()
  const waiting = api.get('POST /api/group/receive', query({ member, wait: '25000' }))
  await world.pass(20_000)
  await get('POST /api/group/leave', query({ member }))
  expect((await world.until(waiting)).member).not.toBe(member)
  expect(world.time.now() - began).toBeLessThan(26_000)
})

test('a member whose first answer does not reach the client leaves at once', async () => {
  const { undo } = await ask(`POST /api/group/receive${GROUP}`)
  undo?.()
  await world.pass(10)
  expect(await members()).toBe(0)
})

test('a group can be moved back after its members have left', async () => {
  const { member, receipt } = await receive()
  await get('POST /api/group/commit', query({ receipt }))
  expect(await ask(`POST /api/group/reset${GROUP}&to=earliest`)).toMatchObject({ status: 409 })
  expect(await get('POST /api/group/leave', query({ member }))).toEqual({ changed: 1 })
  await get('POST /api/group/reset', `${GROUP}&to=earliest`)
  expect(await receive()).toMatchObject({ values: ['a', 'b'] })
})

test('a receipt is valid only for its own group', async () => {
  const { receipt = '' } = await receive()
  const other = new URLSearchParams({ topic: 'events', group: 'other', receipt })
  expect(await ask(`POST /api/group/commit?${other}`)).toMatchObject({ status: 409 })
})

test('a record that JSON cannot hold comes without its value, and does not stop the group', async () => {
  const { member } = await receive({ from: 'latest' })
  const huge = Array.from({ length: 40 }).reduce<unknown>((part) => [part, part], 'x'.repeat(1_000))
  await world.until(api.troupe.topic(events).publish(huge))
  const { records } = await get('POST /api/group/receive', query({ member }))
  expect(records).toMatchObject([{ offset: 3, unreadable: expect.stringContaining('JSON') }])
})

test.each([
  ['receive?topic=evnets&group=billing', 'admin', 404],
  ['reset?topic=events&group=none&to=latest', 'admin', 404],
  ['receive?topic=events&group=a/b', 'admin', 400],
  [`receive${GROUP}&from=yesterday`, 'admin', 400],
  [`receive${GROUP}&member=ann`, 'admin', 400],
  [`commit${GROUP}&receipt=1`, 'admin', 400],
  [`receive${GROUP}`, 'read:topic', 403],
  [`reset${GROUP}&to=latest`, 'consume:topic', 403],
])('POST /api/group/%s with the grant %s is refused with status %i', async (place, grant, status) => {
  const headers = { authorization: `Bearer ${api.token(grant)}` }
  expect(await ask(`POST /api/group/${place}`, { headers })).toMatchObject({ status })
})

test('any node serves a member, also with a batch of more than 1 MiB as JSON', { tags: 'long' }, async () => {
  const { serve, settled, cluster } = await openApiWorld(['n1', 'n2'])
  const [one, other] = [await serve('n1'), await serve('n2')]
  await settled(one.troupe.topic(events).publish('first'))
  const { member } = await settled(one.get('POST /api/group/receive', query({ from: 'latest', wait: '1000' })))
  const waiting = other.get('POST /api/group/receive', query({ member }))
  await cluster.run(3_000)
  const value = '"ä'.repeat(300_000)
  await settled(one.troupe.topic(events).publish(value))
  const { receipt, records } = await settled(waiting)
  expect(records.map((record) => record.value === value)).toEqual([true])
  expect(await settled(other.get('POST /api/group/commit', query({ receipt })))).toEqual({ changed: 1 })
})

test.each(['n1', 'n2'])(
  'two members behind a load balancer get all records, although node %s stops',
  { tags: 'long' },
  async (stopped) => {
    const nodes = ['n1', 'n2', 'n3']
    const { serve, settled, cluster, open } = await openApiWorld(nodes)
    const servers = new Map<string, TestApi>()
    for (const node of nodes) servers.set(node, await serve(node))
    const topic = open().troupe.topic(defineTopic('events', { partitions: 4 }))
    await settled(topic.publish(0))
    let turn = 0
    const post = async (route: string, more: Record<string, string | undefined>) => {
      const answer = await [...servers.values()][turn++ % servers.size]?.ask(`POST /api/group/${route}${query(more)}`)
      return (answer?.body ?? {}) as Partial<BatchAnswer>
    }
    const seen = new Set<unknown>()
    const read = async (): Promise<void> => {
      for (let last = {}; seen.size < 40;) {
        const { member, receipt, records = [] } = await post('receive', { wait: '500', lease: '5000', ...last })
        if (member !== undefined) last = { member }
        for (const { value } of records) seen.add(value)
        if (receipt !== undefined) await post('commit', { receipt })
      }
    }
    const reading = Promise.all([read(), read()])
    for (let value = 1; value < 40; value++) {
      if (value === 20) {
        cluster.crash(stopped)
        const server = servers.get(stopped)
        servers.delete(stopped)
        await settled(server?.close() ?? Promise.resolve())
      }
      await settled(topic.publish(value, { key: `${value}` }))
      await cluster.run(50)
    }
    await settled(reading)
    expect(seen.size).toBe(40)
    expect([...servers.values()].flatMap(({ failures }) => failures)).toEqual([])
  },
)
