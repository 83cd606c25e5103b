/** The HTTP API and the command line read the same fields. */

import { afterEach, beforeEach, expect, onTestFinished, test, vi } from 'vitest'
import { defineQueue } from '../../../../src/api/message/queue.ts'
import { defineTopic } from '../../../../src/api/message/topic.ts'
import { memoryDriver } from '../../../../src/entry/testing/memory.ts'
import { FakeTerminal } from '../cli/fake-terminal.ts'
import { TestApi } from '../server/api.ts'

let api: TestApi
let terminal: FakeTerminal
beforeEach(async () => {
  api = await TestApi.open()
  terminal = new FakeTerminal()
})
afterEach(() => Promise.all([api.close(), terminal.troupe.close()]))

const JOBS = '?queue=jobs'

async function received(): Promise<{ readonly id: string; readonly receipt: string | undefined }> {
  const { id } = await api.get('POST /api/messages', JOBS, { value: 1 })
  const { messages } = await api.get('POST /api/receive', `${JOBS}&wait=20s&lease=5m`)
  return { id, receipt: messages[0]?.receipt }
}

test.each(['2h', '7200000'])('a route and a command read the duration %s alike', async (given) => {
  await api.get('PUT /api/value', `?map=m&key=k&ttl=${given}`, 1)
  await terminal.run(`map set m k 1 --ttl ${given}`)
  await terminal.run('map get m k --json --read 5s')
  for (const { ttl } of [await api.get('GET /api/value', '?map=m&key=k'), JSON.parse(terminal.out.join())])
    expect(ttl / 3_600_000).toBeCloseTo(2, 1)
})

test('a duration with a unit has the limits of its parameter', async () => {
  await expect(api.get('POST /api/receive', `${JOBS}&wait=1m`)).rejects.toThrow('a duration from 0 to 25s')
})

test('the durations of messages, transactions and schedules in a body can have units', async () => {
  const message = { value: 1, delay: '1h', ttl: '1d', retry: { first: '1s', most: '1m' } }
  await api.get('POST /api/messages', JOBS, { ...message, deduplicate: { id: 'a', window: '2h' } })
  await api.get('POST /api/messages/send', JOBS, { messages: [message] })
  const set = [{ map: 'm', key: 'k', value: 1, ttl: '1h' }]
  await api.get('POST /api/transaction', '', { set, send: [{ queue: 'jobs', ...message }] })
  await api.get('PUT /api/schedule', `${JOBS}&id=s`, { time: { every: '5h' }, value: 1 })
  expect(await api.get('GET /api/queue', JOBS)).toMatchObject({ delayed: 3, schedules: [{ rule: { every: 18e6 } }] })
})

test('the lease and the delay of a settlement can have units', async () => {
  const { receipt } = await received()
  await api.get('POST /api/settle', JOBS, { receipt, outcome: 'extend', lease: '10m' })
  await api.get('POST /api/settle', JOBS, { receipt, outcome: 'retry', delay: '1h' })
  expect(await api.get('GET /api/queue', JOBS)).toMatchObject({ delayed: 1 })
})

test('a settlement keeps its result for its `retention`, and must have no unknown member', async () => {
  const { id, receipt } = await received()
  const settlement = { receipt, outcome: 'acknowledge', result: 7, retention: '1h' }
  await expect(api.get('POST /api/settle', JOBS, { keep: 1, ...settlement })).rejects.toThrow("'keep'")
  await api.get('POST /api/settle', JOBS, settlement)
  expect(await api.get('GET /api/result', `${JOBS}&id=${id}`)).toMatchObject({ result: 7 })
})

test('a settlement takes durations as texts, and its receipt outlasts a wrong one', async () => {
  const changes = (hour: string) => ({
    set: [hour, 'never'].map((ttl, at) => ({ map: 'm', key: `${at}s`, value: { ttl: '1h' }, ttl })),
    send: [
      { queue: 'jobs', value: 1, ttl: hour, retry: hour, deduplicate: '1h', headers: { delay: '1h' } },
      {
        queue: 'jobs',
        value: 2,
        delay: hour,
        retry: { first: hour, most: hour },
        deduplicate: { id: 'a', window: hour },
      },
    ],
  })
  const { receipt } = await received()
  const settle = (body: object) => api.get('POST /api/settle', JOBS, { receipt, ...body })
  await expect(settle({ outcome: 'extend', lease: 'soon' })).rejects.toThrow(/`lease`.*soon/)
  await expect(settle({ outcome: 'retry', delay: 'soon' })).rejects.toThrow(/`delay`.*soon/)
  await expect(settle({ outcome: 'acknowledge', result: 7, retention: 'soon' })).rejects.toThrow(/`retention`.*soon/)
  await expect(settle({ outcome: 'acknowledge', ...changes('soon') })).rejects.toThrow(/`ttl`.*soon/)
  await settle({ outcome: 'extend', lease: '1h' })
  await settle({ outcome: 'acknowledge', ...changes('1h') })
  expect(await api.get('GET /api/queue', JOBS)).toMatchObject({ waiting: 1, delayed: 1, leased: 0 })
})

test.each(['topic publish orders -', 'import topic orders'])(
  '`%s` keeps rules that change while it waits',
  async (line) => {
    terminal.input = async function* () {
      await terminal.troupe.topic(defineTopic('orders', { retention: '30d' })).publish('first')
      yield Buffer.from('{"value":2}')
    }
    expect(await terminal.run(line)).toBe(0)
    expect(await terminal.troupe.cluster.topics()).toMatchObject([{ rules: { keepMs: 30 * 86_400_000 } }])
  },
)

test.each(['runs', 'watch'])('`troupe workflow %s` refuses a wrong limit before it connects', async (name) => {
  expect([await terminal.run(`workflow ${name} --limit 0`), terminal.connectedTo]).toEqual([2, []])
})

test('the error for a wrong time to live names the value `never`', async () => {
  await expect(api.get('PUT /api/value', '?map=m&key=k&ttl=forever', 1)).rejects.toThrow("or 'never'")
})

test('the module `all` means all modules also over HTTP', async () => {
  const setLogLevel = vi.spyOn(api.troupe.cluster, 'setLogLevel').mockResolvedValue([])
  await api.get('PUT /api/log-level', '?module=all&level=warn')
  expect(setLogLevel).toHaveBeenCalledWith('', 'warn', expect.anything())
})

test('a route and a command both refuse a revision of more than 64 bits', async () => {
  expect(await api.ask(`DELETE /api/value?map=m&key=k&ifRevision=${2n ** 64n}`)).toMatchObject({ status: 400 })
  expect(await terminal.run(`map delete m k --if-revision ${2n ** 64n}`)).toBe(2)
})

test('commas separate the states of runs also over HTTP', async () => {
  expect(await api.get('GET /api/runs', '?state=paused,stuck')).toEqual({ items: [] })
})

test.each([
  ['drill split n1 --duration 1h', 'at most 10m'],
  ['bench --duration soon', 'a number with a unit'],
])('the command `%s` reads its duration, and refuses it', async (line, message) => {
  expect(await terminal.run(line)).toBe(2)
  expect(terminal.errors[0]).toContain(message)
})

test('a token without a namespace cannot delete the schedule of a namespace by its stored name', async () => {
  await api.within('shop').schedule(defineQueue('jobs'), 's', { every: '1h' }, { value: 1 })
  expect(await api.ask('POST /api/schedule/delete?queue=shop~jobs&id=s')).toMatchObject({ status: 400 })
})

test('on an engine that cannot remove single dead letters, a route and a command purge all of them or none', async () => {
  const driver = memoryDriver()
  const lacking = { ...driver, messages: Object.assign(driver.messages ?? {}, { forget: undefined }) } as typeof driver
  const [server, tool] = [await TestApi.open(undefined, { driver: lacking }), new FakeTerminal({ driver: lacking })]
  onTestFinished(() => Promise.all([server.close(), tool.troupe.close()]).then(() => {}))
  const queue = tool.troupe.queue(defineQueue('jobs'))
  const bury = async (): Promise<void> => {
    await queue.send(1, { ttl: 1 })
    await expect.poll(async () => (await queue.stats()).dead).toBe(1)
  }
  await bury()
  for (const selection of ['reason=attempts', 'key=k', 'limit=0']) {
    expect(await server.ask(`POST /api/queue/purge${JOBS}&what=dead&${selection}`)).toMatchObject({
      body: { error: { code: 'UNSUPPORTED' } },
    })
    expect(await tool.run(`queue purge jobs --what dead --${selection}`)).toBe(1)
  }
  expect(await tool.run('queue purge jobs --what dead --dry-run')).toBe(1)
  expect(await server.get('POST /api/queue/purge', `${JOBS}&what=dead`)).toEqual({ changed: 1 })
  await bury()
  expect([await tool.run('queue purge jobs --what dead'), tool.out]).toEqual([0, ['1 removed']])
})

test.each(['map scan m', 'queue peek jobs', 'queue redrive jobs'])('`troupe %s` takes the limit 0', async (line) => {
  await terminal.run('queue send jobs 1')
  expect(await terminal.run(`${line} --limit 0`)).toBe(0)
})
