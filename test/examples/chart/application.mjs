/** The application in the pods. Only its variables say whether it is a node or a client. */

import { createServer } from 'node:http'
import { defineMap, handleSignals, open } from 'troupe'

const troupe = await open({ waitForCluster: Number.POSITIVE_INFINITY })
const orders = troupe.map(defineMap('orders'))
const longTimeout = { timeout: 120_000 }

/** @param {string} path */
async function answer(path) {
  const [, route, key = ''] = path.split('/')
  if (route === 'status') return troupe.cluster.status(longTimeout)
  if (route === 'set') return orders.set(key, key, longTimeout).then(() => key)
  if (route === 'get')
    return Promise.all(key.split(',').map(async (each) => (await orders.get(each, longTimeout))?.value))
  const { isReady, reasons } = await troupe.health()
  if (route === 'health' && isReady) return 'ready'
  throw new Error(reasons.join())
}

const server = createServer(({ url = '' }, response) => {
  answer(url).then(
    (result) => response.end(JSON.stringify(result)),
    (error) => response.writeHead(503).end(String(error)),
  )
})
handleSignals(troupe, { before: () => new Promise((done) => server.close(done)) })
server.listen(3000)
