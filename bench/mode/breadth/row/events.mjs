/** Server-sent events, beside a server that reads once and writes the same text to all clients. */

import { once } from 'node:events'
import { createServer, get } from 'node:http'
import { createInterface } from 'node:readline'
import { built } from '../../../harness/built.mjs'
import { Arrivals, calling, order, times } from '../load.mjs'
import { api, connectTo, listen } from '../stage.mjs'

/** @typedef {'topic' | 'map'} Kind */
/** @typedef {{ address: string, kind: Kind, name: string }} Source */

export const EVENTS = [row('topic'), row('map')]

/**
 * @param {Kind} kind
 * @returns {import('../row.d.ts').Row}
 */
function row(kind) {
  /** @type {(server: typeof serveOurs) => import('../row.d.ts').Side} */
  const sideOf = (server) => async (stage, n) => {
    const [name, troupe, arrivals] = [`${server.name}${n}`, await stage.client(), new Arrivals()]
    const port = await stage.serve(import.meta.url, server, { address: await stage.node(), kind, name })
    const follow = async () => {
      const [input] = await once(get({ host: '127.0.0.1', port, agent: false }), 'response')
      createInterface({ input }).on('line', (line) => {
        const id = /"customer (\d+)"/.exec(line)?.[1]
        if (id !== undefined) arrivals.note(Number(id))
      })
    }
    await Promise.all(times(n, follow))
    const [topic, map] = [troupe.topic(api.defineTopic(name)), troupe.map(api.defineMap(name))]
    const send = (/** @type {number} */ at) =>
      kind === 'topic' ? topic.publish(order(at)) : map.set(`k${at % 100}`, order(at))
    return calling(16, (at) => arrivals.of(at, () => send(at), n), n)
  }
  const [ours, plain] = [sideOf(serveOurs), sideOf(servePlain)]
  return {
    name: `sse.${kind}`,
    unit: 'event for a client',
    size: [20, 'clients'],
    beside: 'one reader for all',
    ours,
    plain,
  }
}

/** @param {Source} source */
export async function serveOurs({ address, kind, name }) {
  const [troupe, { serveEvents }] = [await connectTo(address), await built('sse')]
  const source = kind === 'topic' ? troupe.topic(api.defineTopic(name)) : troupe.map(api.defineMap(name))
  return listen(createServer((_, response) => serveEvents(source, response)))
}

/** @param {Source} source */
export async function servePlain({ address, kind, name }) {
  const troupe = await connectTo(address)
  /** @type {import('node:http').ServerResponse[]} */
  const responses = []
  const tell = (/** @type {string} */ text) => {
    for (const response of responses) response.write(text)
  }
  /** @type {PromiseWithResolvers<void>} */
  const standing = Promise.withResolvers()
  const read = async () => {
    if (kind === 'map') {
      for await (const change of troupe.map(api.defineMap(name)).watch({ onStanding: standing.resolve }))
        if (change.type === 'set') tell(eventOf(change.revision, { key: change.key, value: change.value }))
    } else {
      standing.resolve()
      for await (const { records } of troupe.topic(api.defineTopic(name)).subscribe({ from: 'earliest' }))
        tell(records.map(({ offset, value }) => eventOf(offset, value)).join(''))
    }
  }
  void read()
  await standing.promise
  return listen(
    createServer((_, response) => {
      response.writeHead(200, { 'content-type': 'text/event-stream' }).flushHeaders()
      responses.push(response)
    }),
  )
}

/**
 * @param {bigint} id
 * @param {unknown} data
 */
function eventOf(id, data) {
  return `id: ${id}\ndata: ${JSON.stringify(data)}\n\n`
}
