import { expect, test } from 'vitest'
import type { NodeId } from '../../../../../../../src/base/identity.ts'
import type { ClusterNode } from '../../../../../../../src/native/engine/cluster/node/node.ts'
import type { AnswerQuestion } from '../../../../../../../src/native/engine/cluster/node/shared/ports.ts'
import type { LogEvent } from '../../../../../../../src/telemetry/log/event.ts'
import type { NodeQuestion } from '../../../../../../../src/telemetry/node/facts.ts'
import { TestCluster } from '../../cluster.ts'

/** Each node answers with its measurements. */
function answerOf(node: () => ClusterNode | undefined): AnswerQuestion {
  return (question, reply) => {
    if (question.type === 'facts') node()?.measure(question.sampleMs, reply)
    else reply(question.type)
  }
}

async function openCluster(): Promise<TestCluster> {
  const names = ['n1', 'n2', 'n3']
  const cluster: TestCluster = new TestCluster(names, 4, {
    answer: (name) => answerOf(() => cluster.nodes.find(({ settings }) => settings.node === name)),
  })
  await cluster.run(3000)
  return cluster
}

const facts = { type: 'facts', sampleMs: 0 } as const

test('a node forwards a question about another node to that node, whose answer has its round-trip times to the others', async () => {
  const cluster = await openCluster()
  const { nodes } = cluster.applicationAt('n1')
  const answer = nodes.ask('n2', facts, {})
  await cluster.run(100)
  const { roundTrips } = (await answer) ?? { roundTrips: {} }
  expect(Object.keys(roundTrips).sort()).toEqual(['n1', 'n3'])
  for (const ms of Object.values(roundTrips)) expect(ms).toBeGreaterThan(0)
})

test('a node that is out of reach gives no answer, and has no round-trip time', async () => {
  const cluster = await openCluster()
  cluster.crash('n3')
  await cluster.run(5000)
  const { nodes } = cluster.applicationAt('n1')
  const answers = Promise.all(['n3', 'n1'].map((node) => nodes.ask(node as NodeId, facts, {})))
  await cluster.run(1000)
  const [gone, own] = await answers
  expect(gone).toBeUndefined()
  expect(own?.roundTrips).toEqual({ n2: expect.any(Number) })
})

test('a sample of the calls on a node names the busiest key with its share of all calls', async () => {
  const cluster = await openCluster()
  const driver = cluster.applicationAt('n1')
  const connected = driver.status({})
  await cluster.run(100)
  await connected
  const answer = driver.nodes.ask('n1', { type: 'facts', sampleMs: 500 }, {})
  await cluster.run(10)
  const calls = Array.from({ length: 100 }, (_, at) =>
    driver.maps.set('users', at % 10 === 0 ? `u${at}` : 'hot', new Uint8Array(1), {}),
  )
  await cluster.run(1000)
  await Promise.all(calls)
  expect((await answer)?.busyKeys[0]).toEqual({ kind: 'map', name: 'users', key: 'hot', calls: 90, allCalls: 100 })
})

test('a node counts each redrive of a queue, which sends dead letters back, once and not once for each shard', {
  tags: 'long',
}, async () => {
  const cluster = await openCluster()
  const driver = cluster.applicationAt('n1')
  for (let round = 0; round < 3; round++) {
    const redriven = driver.messages.redrive('jobs', { limit: 10 }, {})
    await cluster.run(5000)
    await redriven
  }
  const answer = driver.nodes.ask('n1', facts, {})
  await cluster.run(100)
  expect((await answer)?.redrives).toEqual({ jobs: 3 })
  await cluster.run(600_000)
  const later = driver.nodes.ask('n1', facts, {})
  await cluster.run(100)
  expect((await later)?.redrives).toEqual({})
})

test('a node refuses each malformed question, whether a client asks it or another node forwards it, and continues to work', async () => {
  const asked: NodeQuestion[] = []
  const cluster = new TestCluster(['n1', 'n2', 'n3'], 4, {
    answer: () => (question, reply) => {
      asked.push(question)
      reply(true)
    },
  })
  await cluster.run(3000)
  const { nodes } = cluster.applicationAt('n1')
  const event = { time: 1, level: 'warn', module: 'test', code: 'TESTED', message: 'an event' }
  const malformed = [
    null,
    [],
    {},
    { type: 'report' },
    { type: 'report', events: [null] },
    { type: 'events', query: null },
    { type: 'events', query: { module: 1 } },
    { type: 'level', module: 'disk', level: 'loud' },
    ...Object.keys(event).map((missing) => ({ type: 'report', events: [event, { ...event, [missing]: undefined }] })),
    { type: 'report', events: [{ ...event, details: { inner: {} } }] },
  ]
  for (const node of ['n1', 'n2']) {
    for (const question of malformed) {
      const refused = nodes.ask(node, question as never, {}).catch((error: unknown) => error)
      await cluster.run(100)
      expect(await refused).toMatchObject({ code: 'INVALID_ARGUMENT' })
    }
  }
  expect(asked).toEqual([])
  const answer = nodes.ask('n2', { type: 'report', events: [event as LogEvent] }, {})
  await cluster.run(100)
  expect(await answer).toBe(true)
})

test('if a node throws while it answers a question about itself, only this question is refused', async () => {
  const broken = new TypeError('a private text')
  const cluster: TestCluster = new TestCluster(['n1', 'n2', 'n3'], 4, {
    answer: () => (question, _reply, fail) => {
      if (question.type === 'facts') throw broken
      cluster.queue.at(cluster.queue.now() + 10, () => fail(broken))
    },
  })
  await cluster.run(3000)
  const { nodes } = cluster.applicationAt('n1')
  const questions = [facts, { type: 'events', query: {} }, facts] as const
  for (const question of questions) {
    const refused = nodes.ask('n1', question, {}).catch((error: unknown) => error)
    await cluster.run(100)
    expect(await refused).toMatchObject({ code: 'INTERNAL', message: expect.not.stringContaining('private') })
  }
})
