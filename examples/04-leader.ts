/**
 * Serves a route on the elected leader only; the other processes redirect callers to it
 * (docs/guide/data/locks-and-elections.md).
 */

import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http'
import type { AddressInfo } from 'node:net'
import { defineMap, type Office, open } from 'troupe'

const counts = defineMap<number>('counts')

/** Starts one process of the application: a client of the cluster with a web server. */
async function startReplica(name: string, address: string) {
  const troupe = await open({ connect: [address] })
  let office: Office | undefined

  async function run(_: IncomingMessage, response: ServerResponse) {
    if (office === undefined || office.signal.aborted) {
      for await (const { holders } of troupe.observe('scheduler')) {
        const [leader] = holders
        if (leader === undefined) response.writeHead(503, { 'retry-after': '1' }).end()
        else response.writeHead(307, { location: String(leader.value) }).end()
        return
      }
    }
    // If this process has lost the election since the check above, the fence makes the write fail.
    const run = await troupe.map(counts).update('runs', (runs = 0) => runs + 1, office && { fence: office })
    response.end(`run ${run.value} by ${name}`)
  }

  const server = createServer((request, response) => {
    run(request, response).catch((error) => response.writeHead(503).end(String(error)))
  })
  await once(server.listen(0, '127.0.0.1'), 'listening')
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/`
  const elected = troupe.campaign('scheduler', { candidate: url, signal: troupe.signal }).then((held) => {
    office = held
  })
  elected.catch(() => undefined)
  const close = async () => {
    await troupe.close()
    server.close()
    server.closeAllConnections()
  }
  return { url, elected, close }
}

await using node = await open({ listen: '127.0.0.1:0' })
const address = (await node.cluster.status()).members[0]?.address ?? ''

const ann = await startReplica('ann', address)
await ann.elected
const bob = await startReplica('bob', address)
const ask = async (url: string) => (await fetch(url, { method: 'POST' })).text()
console.log('asked ann:', await ask(ann.url))
console.log('asked bob:', await ask(bob.url))

// A process that closes resigns at once, so the next leader does not wait until the lease expires.
await ann.close()
await bob.elected
console.log('asked bob:', await ask(bob.url))
await bob.close()
