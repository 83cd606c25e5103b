/** The HTTP API, beside a `node:http` server whose routes make the same calls. Each server has a node of its own. */

import { createServer } from 'node:http'
import { text } from 'node:stream/consumers'
import { eventually, freePorts } from '../../../harness/site.mjs'
import { HttpClient } from '../http-client.mjs'
import { CALLERS, calling, check, order, orders, times } from '../load.mjs'
import { api, listen, MAIN, runNode } from '../stage.mjs'
import { CART, counting, STEPS } from './programs.mjs'

/** @typedef {(line: string, value?: unknown) => Promise<any>} Send */
/** @typedef {(sendOf: (caller: number) => Send, n: number) => Promise<import('../row.d.ts').Turn> | import('../row.d.ts').Turn} Load */
/** @typedef {Record<string, (query: any, body: any) => Promise<object | undefined>>} Routes */

const SECRET = 'the secret of a server that is measured'
const PROGRAM = /** @type {const} */ ({ entities: [CART], workflows: [STEPS], logLevel: 'error' })

export const HTTP = [
  row('map.value', 'write and read', [500, 'keys'], (sendOf, n) =>
    calling(CALLERS, async (at, caller) => {
      const path = `/api/value?map=m${n}&key=k${at % n}`
      await sendOf(caller)(`PUT ${path}`, order(at % n))
      check((await sendOf(caller)(`GET ${path}`)).value.id, at % n)
    }),
  ),
  row('map.many', 'key', [20, 'keys in a request'], async (sendOf, n) => {
    const entries = orders(n).map(([key, value]) => ({ key, value }))
    await sendOf(0)(`POST /api/values/set?map=m${n}`, { entries })
    const keys = entries.map(({ key }) => key)
    const read = (/** @type {number} */ caller) => sendOf(caller)(`POST /api/values/get?map=m${n}`, { keys })
    return calling(8, async (_, caller) => check((await read(caller)).items[n - 1].value.id, n - 1), n)
  }),
  row('transaction', 'key', [2, 'keys in each'], (sendOf, n) => {
    const setOf = (/** @type {number} */ caller) =>
      orders(n, `${caller}/`).map(([key, value]) => ({ map: 't', key, value }))
    const commit = (/** @type {number} */ caller) => sendOf(caller)('POST /api/transaction', { set: setOf(caller) })
    return calling(8, async (_, caller) => check((await commit(caller)).changed, n), n)
  }),
  row('queue.job', 'job', [3, 'clients'], (sendOf, n) =>
    calling(n, async (at, caller) => {
      await sendOf(caller)(`POST /api/messages?queue=q${n}`, { value: order(at) })
      const [{ receipt }] = (await sendOf(caller)(`POST /api/receive?queue=q${n}&wait=20s`)).messages
      check((await sendOf(caller)(`POST /api/settle?queue=q${n}`, { receipt, outcome: 'acknowledge' })).changed, 1)
    }),
  ),
  row('queue.request', 'job', [3, 'clients'], (sendOf, n) =>
    calling(n, async (at, caller) =>
      check((await sendOf(caller)('POST /api/request?queue=echo&wait=20s', { value: at })).result, at),
    ),
  ),
  row('topic', 'record', [3, 'clients'], (sendOf, n) =>
    calling(n, async (at, caller) =>
      check((await sendOf(caller)('POST /api/records?topic=orders', { value: order(at) })).offset >= 0, true),
    ),
  ),
  row('lock', 'lock and release', [3, 'clients'], (sendOf, n) =>
    calling(n, async (_, caller) => {
      const { receipt } = await sendOf(caller)(`POST /api/lock/acquire?lock=l${caller}`)
      const path = `/api/lock/release?lock=l${caller}&receipt=${encodeURIComponent(receipt)}`
      check((await sendOf(caller)(`POST ${path}`)).changed, 1)
    }),
  ),
  row('rateLimit', 'request', [500, 'keys'], (sendOf, n) =>
    calling(CALLERS, async (at, caller) =>
      check((await sendOf(caller)(`POST /api/rate/take?rate=r${n}&key=k${at % n}&limit=1000000&per=1m`)).allowed, true),
    ),
  ),
  row('entity', 'call', [3, 'clients'], (sendOf, n) =>
    counting(n, async (at, caller) => {
      const path = `/api/entity/call?entity=cart&id=${n}-${caller}&handler=replace`
      return (await sendOf(caller)(`POST ${path}`, { input: [at] })).result
    }),
  ),
  row('workflow', 'run', [3, 'clients'], (sendOf, n) =>
    calling(n, async (_, caller) => {
      const { id } = await sendOf(caller)('POST /api/runs?workflow=steps', { input: 3 })
      check((await sendOf(caller)(`GET /api/run?workflow=steps&id=${id}&wait=20s&payloads=true`)).result, 3)
    }),
  ),
]

/**
 * Both servers get the same requests.
 * @param {string} name
 * @param {string} unit
 * @param {import('../row.d.ts').Row['size']} size
 * @param {Load} load
 * @returns {import('../row.d.ts').Row}
 */
function row(name, unit, size, load) {
  /** @type {(server: typeof serveApi) => import('../row.d.ts').Side} */
  const sideOf = (server) => async (stage, n) => {
    const port = await stage.serve(import.meta.url, server, { dataDir: stage.site.folder(server.name) })
    const token = server === serveApi ? (await runNode([MAIN, 'token'], { TROUPE_SECRET: SECRET })).trim() : 'none'
    const clients = times(CALLERS, () => new HttpClient(port, [`authorization: Bearer ${token}`]))
    return load((caller) => async (line, value) => clients[caller]?.json(line, value), n)
  }
  const beside = 'node:http around the API'
  return { name: `http.${name}`, unit, size, beside, ours: sideOf(serveApi), plain: sideOf(servePlain) }
}

/** @param {import('../../../../src/entry/index.ts').OpenOptions} options */
async function openProgram(options) {
  const troupe = await api.open({ ...PROGRAM, ...options })
  troupe.queue(api.defineQueue('echo')).work(({ value }) => value, { concurrency: CALLERS })
  return troupe
}

/** @param {{ dataDir: string }} place */
export async function serveApi({ dataDir }) {
  const [port = 0] = await freePorts(1)
  await openProgram({ dataDir, http: `127.0.0.1:${port}`, secret: SECRET })
  await eventually(() => new HttpClient(port).send('GET /ready'), 60_000)
  return port
}

/** @param {{ dataDir: string }} place */
export async function servePlain({ dataDir }) {
  const troupe = await openProgram({ dataDir })
  const routes = { ...dataRoutes(troupe), ...workRoutes(troupe) }
  const answer = async (/** @type {import('node:http').IncomingMessage} */ request) => {
    const { pathname, searchParams } = new URL(request.url ?? '', 'http://localhost')
    const body = await text(request)
    return routes[`${request.method} ${pathname}`]?.(Object.fromEntries(searchParams), body && JSON.parse(body))
  }
  return listen(
    createServer((request, response) => void answer(request).then((value) => response.end(JSON.stringify(value)))),
  )
}

/**
 * @param {import('../stage.mjs').Troupe} troupe
 * @returns {Routes}
 */
function dataRoutes(troupe) {
  const definitionOf = remembered((name) => api.defineMap(name))
  const mapOf = remembered((name) => troupe.map(definitionOf(name)))
  const limitOf = remembered((name) => troupe.rateLimit(name, { limit: 1e6, per: '1m' }))
  /** @type {Map<string, { release(): Promise<unknown> }>} */
  const locks = new Map()
  return {
    'PUT /api/value': async ({ map, key }, value) => itemOf(await mapOf(map).set(key, value)),
    'GET /api/value': async ({ map, key }) => itemOf(await mapOf(map).get(key)),
    'POST /api/values/set': async ({ map }, { entries }) => {
      const pairs = entries.map((/** @type {any} */ { key, value }) => [key, value])
      return { changed: (await mapOf(map).setMany(pairs)).length }
    },
    'POST /api/values/get': async ({ map }, { keys }) => ({ items: (await mapOf(map).getMany(keys)).map(itemOf) }),
    'POST /api/transaction': (_, { set }) =>
      troupe.transaction((t) => {
        for (const { map, key, value } of set) t.set(definitionOf(map), key, value)
        return { changed: set.length }
      }),
    'POST /api/rate/take': ({ rate, key }) => limitOf(rate).take(key),
    'POST /api/lock/acquire': async ({ lock: name }) => {
      const lock = await troupe.lock(name)
      locks.set(name, lock)
      return { receipt: `${lock.token}` }
    },
    'POST /api/lock/release': async ({ lock }) => {
      await locks.get(lock)?.release()
      return { changed: Number(locks.delete(lock)) }
    },
  }
}

/**
 * @param {import('../stage.mjs').Troupe} troupe
 * @returns {Routes}
 */
function workRoutes(troupe) {
  const queueOf = remembered((name) => troupe.queue(api.defineQueue(name)))
  const readerOf = remembered((name) => {
    const messages = queueOf(name).receive({ prefetch: CALLERS })[Symbol.asyncIterator]()
    /** @type {Promise<any>} */
    let last = Promise.resolve()
    return () => (last = last.then(() => messages.next()))
  })
  const [topic, runs, received] = [troupe.topic(api.defineTopic('orders')), troupe.workflow(STEPS), new Map()]
  return {
    'POST /api/messages': async ({ queue }, { value }) => ({ id: (await queueOf(queue).send(value)).id }),
    'POST /api/receive': async ({ queue }) => {
      const { value: message } = await readerOf(queue)()
      received.set(message.id, message)
      return { messages: [{ receipt: message.id, value: message.value }] }
    },
    'POST /api/settle': async (_, { receipt }) => {
      await received.get(receipt).acknowledge()
      return { changed: Number(received.delete(receipt)) }
    },
    'POST /api/request': async ({ queue }, { value }) => ({ result: await queueOf(queue).request(value) }),
    'POST /api/records': async (_, { value }) => ({ offset: Number((await topic.publish(value)).offset) }),
    'POST /api/entity/call': async ({ id }, { input }) => ({ result: await troupe.entity(CART, id).replace(input[0]) }),
    'POST /api/runs': async (_, { input }) => ({ id: (await runs.start(input)).id }),
    'GET /api/run': async ({ id }) => ({ result: await runs.run(id).result() }),
  }
}

/** @param {{ value?: unknown, revision: bigint } | undefined} entry */
function itemOf(entry) {
  return { value: entry?.value, revision: `${entry?.revision}` }
}

/**
 * @template Made
 * @param {(name: string) => Made} make
 * @returns {(name: string) => Made}
 */
function remembered(make) {
  const all = new Map()
  return (name) => all.get(name) ?? all.set(name, make(name)).get(name)
}
