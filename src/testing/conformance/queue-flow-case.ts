/** Conformance cases of queues: flows, and waiting for results. */

import type { Delivery, EndOfChild, IfDead, InspectedMessage, OutgoingFlow } from '../../contract/contract.ts'
import { bytes, type Case, check, checkEqual, checkRejects, relaxed } from './case.ts'
import { commit, eventually, MESSAGE, only, QueueScene, queueCases, texts } from './scene.ts'

/** Describes a flow in the scene's queue. Its children are in another queue, and so in other shards. */
function flowOf(scene: QueueScene, children: readonly string[]): OutgoingFlow {
  const queue = { ...scene.queue, name: `${scene.queue.name}-part` }
  return {
    name: 'flow',
    queue: scene.queue,
    message: { ...MESSAGE, payload: bytes('whole') },
    children: children.map((text) => ({ queue, message: { ...MESSAGE, key: text, payload: bytes(text) } })),
  }
}

/** How the children of the flow have ended, without their ids. */
async function endsOf(scene: QueueScene, id: string): Promise<readonly unknown[]> {
  const { flows } = scene.driver
  const ends = await flows.outcomes(scene.name, id, {})
  return ends.map((end: EndOfChild | undefined) => (end?.state === 'dead' ? { ...end, id: '' } : end))
}

function partsOf(scene: QueueScene, credit: number): AsyncIterator<Delivery> {
  const queue = { ...scene.queue, name: `${scene.queue.name}-part` }
  return scene.driver.queues.consume(queue, { consumer: 'consumer', credit })[Symbol.asyncIterator]()
}

interface LostChild {
  readonly id: string
  readonly left: Delivery
  /** The consumer that gets the children. */
  readonly consumer: AsyncIterator<Delivery>
}

/** Sends a flow whose child `b` becomes a dead letter, while `a` is not done. Returns the flow's id, and `a`. */
async function loseChild(scene: QueueScene, ifDead: IfDead): Promise<LostChild> {
  const flow = flowOf(scene, ['a', 'b'])
  const children = flow.children.map((child) => ({ ...child, ifDead }))
  const { id } = await scene.driver.flows.sendFlow({ ...flow, children }, {})
  const consumer = partsOf(scene, 2)
  const taken = await scene.take(consumer, 2)
  const left = taken.find((child) => texts([child])[0] === 'a')
  const lost = taken.find((child) => texts([child])[0] === 'b')
  check(left !== undefined && lost !== undefined, 'two children')
  await lost.reject('rejected', bytes('{"name":"Error","message":"no ink"}'), {})
  return { id, left, consumer }
}

const DEAD = {
  state: 'dead',
  id: '',
  death: 'rejected',
  lastError: bytes('{"name":"Error","message":"no ink"}'),
} as const

function arrive(scene: QueueScene, message: Delivery, result: string): Promise<void> {
  const parent = message.headers['troupe-parent'] ?? ''
  return commit(scene, message, [{ type: 'arrive', parent, value: bytes(result) }])
}

export const FLOW_CASES: readonly Case[] = queueCases({
  async 'a flow is delivered once all its children are done, with their results in the order of the children'(scene) {
    const { id } = await scene.driver.flows.sendFlow(flowOf(scene, ['a', 'b', 'c']), {})
    const consumer = partsOf(scene, 3)
    const children = await scene.take(consumer, 3)
    for (const child of children.slice(1)) await arrive(scene, child, `done ${texts([child]).join('')}`)
    await scene.checkDrained([], 'before the last child', 500)
    const known = await scene.driver.flows.children(scene.name, id, {})
    checkEqual(known.filter((result) => result !== undefined).length, 2, 'results so far')
    await arrive(scene, only(children), `done ${texts(children.slice(0, 1)).join('')}`)
    const whole = only(await scene.take(scene.consume(), 1))
    checkEqual([whole.id, texts([whole])], [id, ['whole']], 'the flow')
    const results = await scene.driver.flows.children(scene.name, id, {})
    checkEqual(results, [bytes('done a'), bytes('done b'), bytes('done c')], 'results')
    await whole.acknowledge({})
    checkEqual(await scene.driver.flows.children(scene.name, id, {}), [], 'results of a flow that is done')
  },
  async 'a flow waits while one of its children is retried, and while one is a dead letter'(context) {
    const scene = new QueueScene(context, { maxAttempts: 2 })
    await scene.driver.flows.sendFlow(flowOf(scene, ['a', 'b']), {})
    const consumer = partsOf(scene, 2)
    for (const child of await scene.take(consumer, 2)) {
      if (texts([child])[0] === 'a') await arrive(scene, child, 'A')
      else await child.retry(0, bytes('{}'), {})
    }
    await only(await scene.take(consumer, 1)).retry(0, bytes('{}'), {})
    await scene.checkDrained([], 'while a child is dead', 500)
    checkEqual(await scene.driver.messages.redrive(`${context.name}-part`, { limit: 9 }, {}), 1, 'redriven')
    await arrive(scene, only(await scene.take(consumer, 1)), 'B')
    await scene.checkDrained(['whole'], 'the flow', 1000)
  },
  async "with `ifDead: 'continue'`, a flow runs without a dead child, and sees which one it was"(scene) {
    scene.needs('flows.outcomes')
    const { id, left } = await loseChild(scene, 'continue')
    await scene.checkDrained([], 'while the other child is not done', 500)
    await arrive(scene, left, 'A')
    checkEqual(texts(await scene.take(scene.consume(), 1)), ['whole'], 'the flow')
    const ends = [
      { state: 'done', result: bytes('A') },
      { ...DEAD, queue: `${scene.name}-part` },
    ]
    checkEqual(await endsOf(scene, id), ends, 'outcomes')
    checkEqual((await scene.driver.flows.children(scene.name, id, {})).length, 2, 'results')
  },
  async "with `ifDead: 'continue'`, a dead child that is redriven counts while the flow waits for others"(scene) {
    scene.needs('flows.outcomes')
    const { id, left, consumer } = await loseChild(scene, 'continue')
    await eventually(scene, 'the flow knows of the dead child', async () => (await endsOf(scene, id))[1] !== undefined)
    const parts = `${scene.name}-part`
    checkEqual(await scene.driver.messages.redrive(parts, { limit: 9 }, {}), 1, 'redriven')
    await arrive(scene, only(await scene.take(consumer, 1)), 'B')
    await eventually(scene, 'its result counts', async () => {
      const [, end] = await scene.driver.flows.outcomes(scene.name, id, {})
      return end?.state === 'done'
    })
    await arrive(scene, left, 'A')
    checkEqual(texts(await scene.take(scene.consume(), 1)), ['whole'], 'the flow')
    const ends = ['A', 'B'].map((result) => ({ state: 'done', result: bytes(result) }))
    checkEqual(await endsOf(scene, id), ends, 'outcomes')
  },
  async "with `ifDead: 'fail'`, a flow becomes a dead letter that names the child, and both can be redriven"(scene) {
    scene.needs('flows.outcomes')
    const { id, left, consumer } = await loseChild(scene, 'fail')
    const inspect = () => scene.driver.messages.inspect(scene.name, id, {})
    await eventually(scene, 'the flow is dead', async () => (await inspect())?.state === 'dead')
    const { death, lastError } = (await inspect()) ?? {}
    const text = new TextDecoder().decode(lastError)
    check(text.includes(`${scene.name}-part`) && text.includes('no ink'), `the error must name the child, got ${text}`)
    checkEqual(death, 'rejected', 'reason')
    await arrive(scene, left, 'A')
    for (const queue of [scene.name, `${scene.name}-part`])
      checkEqual(await scene.driver.messages.redrive(queue, { limit: 9 }, {}), 1, 'redriven')
    await scene.checkDrained([], 'while the child is not done', 500)
    await arrive(scene, only(await scene.take(consumer, 1)), 'B')
    await scene.checkDrained(['whole'], 'the flow', 1000)
  },
  async "with `ifDead: 'fail'`, a flow fails at once if its child is a duplicate of a dead letter"(scene) {
    scene.needs('flows.outcomes')
    const flow = flowOf(scene, ['a'])
    const deduplication = { id: 'same', mode: 'drop', window: 60_000 } as const
    const children = flow.children.map((child) => ({
      ...child,
      message: { ...child.message, deduplication },
      ifDead: 'fail' as const,
    }))
    const consumer = partsOf(scene, 1)
    const dies = async (name: string): Promise<void> => {
      const { id } = await scene.driver.flows.sendFlow({ ...flow, name, children }, {})
      if (name === 'first') await only(await scene.take(consumer, 1)).reject('rejected', bytes('no ink'), {})
      const inspect = () => scene.driver.messages.inspect(scene.name, id, {})
      await eventually(scene, `the ${name} flow is dead`, async () => (await inspect())?.state === 'dead')
    }
    await dies('first')
    await dies('second')
  },
  async 'a flow that is a dead letter cannot be moved to another queue, where it would lose its children'(scene) {
    const { messages } = scene.driver
    scene.needs('flows.outcomes')
    scene.needs('messages.forget')
    await loseChild(scene, 'fail')
    const letters = (): Promise<InspectedMessage[]> => Array.fromAsync(messages.peek(scene.name, 'dead', { limit: 9 }))
    await eventually(scene, 'the flow is dead', async () => (await letters()).length === 1)
    checkEqual(await messages.forget(scene.name, await letters(), { to: { name: `${scene.name}-other` } }), 0, 'moved')
    checkEqual(await messages.forget(scene.name, await letters(), {}), 1, 'deleted')
  },
  async 'a flow can tell a removed child from one that was done without a result'(scene) {
    scene.needs('flows.outcomes')
    const { id } = await scene.driver.flows.sendFlow(flowOf(scene, ['a', 'b']), {})
    const children = await scene.take(partsOf(scene, 2), 2)
    const removed = children.find((child) => texts([child])[0] === 'a')
    const done = children.find((child) => texts([child])[0] === 'b')
    check(removed !== undefined && done !== undefined, 'two children')
    checkEqual(await scene.driver.messages.remove(`${scene.name}-part`, removed.id, {}), true, 'removed')
    await arrive(scene, done, '')
    await scene.take(scene.consume(), 1)
    checkEqual(await endsOf(scene, id), [{ state: 'removed' }, { state: 'done', result: bytes('') }], 'outcomes')
  },
  async 'sending the same flow again changes nothing, and a child cannot be done twice'(scene) {
    const flow = flowOf(scene, ['a', 'b'])
    const { id } = await scene.driver.flows.sendFlow(flow, {})
    const again = await scene.driver.flows.sendFlow(flow, {})
    checkEqual([again.id, again.isDuplicate], [id, true], 'answer')
    const consumer = partsOf(scene, 4)
    const [one, two] = await scene.take(consumer, 2)
    check(one !== undefined && two !== undefined, 'two children')
    const third = consumer.next()
    checkEqual(await Promise.race([third.then(() => 'came'), scene.sleep(300)]), undefined, 'a third child')
    await arrive(scene, one, '1')
    await checkRejects(arrive(scene, one, '1'), 'FENCED')
    await scene.checkDrained([], 'with one child missing', 500)
    await arrive(scene, two, '2')
    await scene.checkDrained(['whole'], 'the flow', 1000)
    await consumer.return?.()
  },
})

export const RESULT_CASES: readonly Case[] = queueCases({
  async '`result` resolves when the message is done: to its result, or to undefined if it has none'(scene) {
    const ids = [await scene.send('a'), await scene.send('b')]
    const results = ids.map((id) => scene.driver.flows.result(scene.name, id, { timeout: 20_000 }))
    const [first, second] = await scene.take(scene.consume(2), 2)
    check(first !== undefined && second !== undefined, 'two messages')
    await scene.sleep(200)
    await commit(scene, first, [{ type: 'result', value: bytes('42'), keep: 60_000 }])
    const soon = await Promise.race([results[0], scene.sleep(relaxed(scene, 500))])
    checkEqual(soon, bytes('42'), 'the result, soon')
    await second.acknowledge({})
    checkEqual(await results[1], undefined, 'no result')
    checkEqual(await scene.driver.flows.result(scene.name, ids[0] ?? '', {}), bytes('42'), 'the result, later')
  },
  async '`result` rejects with DEAD_LETTER when the message becomes a dead letter'(scene) {
    const result = scene.driver.flows.result(scene.name, await scene.send('a'), {})
    const refused = checkRejects(result, 'DEAD_LETTER')
    await only(await scene.take(scene.consume(), 1)).reject('rejected', bytes('{"name":"no"}'), {})
    const { details } = await refused
    checkEqual([details.death, details.failure], ['rejected', '{"name":"no"}'], 'details')
  },
  async '`result` rejects with TIMEOUT after its timeout, and with the reason when its signal aborts'(scene) {
    const id = await scene.send('a')
    await checkRejects(scene.driver.flows.result(scene.name, id, { timeout: 300 }), 'TIMEOUT')
    const controller = new AbortController()
    const reason = new Error('enough')
    const result = scene.driver.flows
      .result(scene.name, id, { signal: controller.signal })
      .catch((error: unknown) => error)
    await scene.sleep(100)
    controller.abort(reason)
    check((await result) === reason, 'the rejection must be the reason of the signal')
  },
})
