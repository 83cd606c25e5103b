/** Queues and topics, through the API of a node in the same process. */

import { Arrivals, CALLERS, calling, check, order, PATIENT, times, verified } from '../load.mjs'
import { api } from '../stage.mjs'

/** @typedef {import('../load.mjs').Order} Order */
/** @typedef {import('../row.d.ts').Row} Row */
/** @typedef {import('../stage.mjs').Stage} Stage */

/** @type {Row[]} */
export const MESSAGES = [
  {
    name: 'api.queue.job',
    unit: 'job',
    size: [32, 'jobs under way'],
    beside: 'Redis: a stream with a group',
    ours: (stage, n) => jobs(stage, api.defineQueue(`jobs${n}`), n),
    plain: (stage, n) => streamed(stage, { callers: n, groups: 1 }),
  },
  {
    name: 'api.queue.history',
    unit: 'job',
    size: [32, 'jobs under way'],
    beside: 'a queue without history',
    async ours(stage, n) {
      const definition = api.defineQueue(`kept${n}`, { history: true })
      const queue = (await stage.embedded()).queue(definition)
      const newest = () => Array.fromAsync(queue.history({ limit: 1 }))
      const turn = await jobs(stage, definition, n)
      // The last jobs of a turn may still await their entries, but those of the turn before have them.
      await turn(0).then(() => turn(0))
      return verified(turn, async () => check((await newest())[0]?.state, 'completed'))
    },
    plain: (stage, n) => jobs(stage, api.defineQueue(`jobs${n}`), n),
  },
  {
    name: 'api.queue.request',
    unit: 'job',
    size: [32, 'jobs under way'],
    beside: 'a job without a result',
    async ours(stage, n) {
      const queue = (await stage.embedded()).queue(api.defineQueue(`asked${n}`))
      queue.work(({ value }) => idOf(value), { concurrency: CALLERS })
      return calling(n, async (at) => check(await queue.request(order(at)), at))
    },
    plain: (stage, n) => jobs(stage, api.defineQueue(`jobs${n}`), n),
  },
  {
    name: 'api.queue.stats',
    unit: 'count of a key',
    size: [10_000, 'other jobs'],
    beside: 'the counts of the whole queue',
    async ours(stage, n) {
      const queue = await backlog(stage, `keyed${n}`, n)
      return calling(4, async () => check((await queue.stats({ key: 'ann' })).waiting, 1))
    },
    async plain(stage, n) {
      const queue = await backlog(stage, `whole${n}`, n)
      return calling(4, async () => check((await queue.stats()).waiting, n + 1))
    },
  },
  {
    name: 'api.topic.groups',
    unit: 'record for a group',
    size: [2, 'groups'],
    beside: 'Redis: a stream with groups',
    async ours(stage, n) {
      const [topic, arrivals] = [(await stage.embedded()).topic(api.defineTopic(`orders${n}`)), new Arrivals()]
      const read = async (/** @type {number} */ group) => {
        for await (const batch of topic.subscribe({ group: `g${group}`, from: 'earliest' })) {
          for (const { value } of batch.records) arrivals.note(idOf(value))
          await batch.commit()
        }
      }
      void Promise.all(times(n, read))
      return calling(CALLERS, (at) => arrivals.of(at, () => topic.publish(order(at)), n), n)
    },
    plain: (stage, n) => streamed(stage, { callers: CALLERS, groups: n }),
  },
]

/**
 * Each caller sends a job, and waits until a handler has it.
 * @param {Stage} stage
 * @param {import('../../../../src/entry/index.ts').QueueDefinition<unknown>} definition
 * @param {number} callers
 */
async function jobs(stage, definition, callers) {
  const [queue, arrivals] = [(await stage.embedded()).queue(definition), new Arrivals()]
  queue.work(({ value }) => arrivals.note(idOf(value)), { concurrency: CALLERS })
  return calling(callers, (at) => arrivals.of(at, () => queue.send(order(at))))
}

/**
 * @param {Stage} stage
 * @param {{ callers: number, groups: number }} load
 */
async function streamed(stage, { callers, groups }) {
  const [redis, stream, arrivals] = [await stage.redis(), `stream${callers}-${groups}`, new Arrivals()]
  const read = async (/** @type {string} */ group) => {
    for (const own = await stage.redis(); ;) {
      const answer = await own.xreadgroup('GROUP', group, 'one', 'COUNT', 100, 'BLOCK', 0, 'STREAMS', stream, '>')
      const entries = /** @type {[string, [string, string[]][]][]} */ (answer)[0]?.[1] ?? []
      for (const [, [, text = '']] of entries) arrivals.note(JSON.parse(text).id)
      await own.xack(stream, group, ...entries.map(([id]) => id))
    }
  }
  for (const group of times(groups, (at) => `g${at}`)) {
    await redis.xgroup('CREATE', stream, group, '$', 'MKSTREAM')
    void read(group)
  }
  const add = (/** @type {number} */ at) => redis.xadd(stream, '*', 'value', JSON.stringify(order(at)))
  return calling(callers, (at) => arrivals.of(at, () => add(at), groups), groups)
}

/**
 * A queue with one job of the key `ann`, and so many jobs of other keys.
 * @param {Stage} stage
 * @param {string} name
 * @param {number} others
 */
async function backlog(stage, name, others) {
  const queue = (await stage.embedded()).queue(api.defineQueue(name))
  await queue.send(0, { key: 'ann' })
  for (let sent = 0; sent < others; sent += 1000)
    await Promise.all(times(1000, (at) => queue.send(at, { key: `k${at}`, ...PATIENT })))
  return queue
}

/** @param {unknown} value */
function idOf(value) {
  return /** @type {Order} */ (value).id
}
