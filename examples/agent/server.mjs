/** Executes the agent, and serves its page. It has no login, so it listens only on the loopback address. */

import { readFileSync } from 'node:fs'
import { createServer } from 'node:http'
import { text } from 'node:stream/consumers'
import { open } from 'troupe'
import { serveEvents } from 'troupe/sse'
import { agent, decide } from './agent.mjs'

const { PORT = '3000', TROUPE_DATA_DIR = 'temp/agent' } = process.env
const page = readFileSync(new URL('index.html', import.meta.url))
const troupe = await open({ dataDir: TROUPE_DATA_DIR, workflows: [agent] })
const agents = troupe.workflow(agent)

createServer((request, response) => {
  answer(request, response).catch((error) =>
    response.headersSent ? response.destroy() : response.writeHead(400).end(String(error)),
  )
}).listen(Number(PORT), '127.0.0.1', () => console.log(`pid ${process.pid} serves http://127.0.0.1:${PORT}`))

/**
 * @param {import('node:http').IncomingMessage} request
 * @param {import('node:http').ServerResponse} response
 */
async function answer(request, response) {
  const [, action, id = ''] = (request.url ?? '').split('/')
  switch (`${request.method} /${action}`) {
    case 'GET /':
      return response.writeHead(200, { 'content-type': 'text/html' }).end(page)
    case 'POST /ask':
      return response.end((await agents.start(await text(request))).id)
    case 'POST /decide':
      await agents.run(id).update(decide, JSON.parse(await text(request)))
      return response.end()
    case 'GET /stream':
      return serveEvents(agents.run(id), response)
    default:
      return response.writeHead(404).end()
  }
}
