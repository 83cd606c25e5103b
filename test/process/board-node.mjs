/** A replica of an application whose entities browsers follow: `GET /ID` follows one, and `PUT /ID/COUNT` raises it. */

import { createServer } from 'node:http'
import { defineEntity, handleSignals, open } from 'troupe'
import { serveEvents } from 'troupe/sse'

const board = defineEntity('board', {
  state: () => ({ count: 0 }),
  handlers: {
    raise(self, /** @type {number} */ count) {
      self.state.count = Math.max(self.state.count, count)
    },
  },
})
const troupe = await open({ ...JSON.parse(process.argv[2] ?? ''), entities: [board], waitForCluster: '2m' })
const server = createServer((request, response) => {
  const [, id = '', count] = (request.url ?? '').split('/')
  const entity = troupe.entity(board, id)
  response.setHeader('connection', 'close')
  const answered =
    count === undefined ? serveEvents(entity, response) : entity.raise(Number(count)).then(() => response.end())
  answered.catch(() => response.destroy())
})
handleSignals(troupe, { before: () => new Promise((done) => server.close(done)) })
server.listen(Number(process.argv[3]), '127.0.0.1', () => console.log('listens'))
