import { afterAll, assert, expect, test } from 'vitest'
import { defineTopic } from '../../src/api/message/topic.ts'
import { eventsResponse } from '../../src/integration/sse/serve.ts'
import { open } from '../../src/platform/open.ts'
import { endAll } from '../process/os-process.ts'
import { EventClient, reset, resuming } from '../unit/integration/sse/client.ts'
import { ENGINES } from './engines.ts'

const news = defineTopic<string>('news', { partitions: 1 })

afterAll(endAll)

for (const name of ['kafka', 'nats', 'postgres', 'redis']) {
  const engine = ENGINES[name]
  test.skipIf(engine?.version === undefined)(
    `server-sent events on ${name} resume in a later program, and only from a given id`,
    async () => {
      assert(engine)
      const server = await engine.start()
      /** Reads one event in a new program, which then publishes a record. */
      const visit = async (lastId: string, published: string) => {
        await using troupe = await open({ driver: engine.connect(server.address) })
        const request = new Request('http://localhost/news', resuming(lastId))
        const client = new EventClient(await eventsResponse(troupe.topic(news), request))
        const event = await client.next()
        await client.close()
        await troupe.topic(news).publish(published)
        return { event, id: client.lastId }
      }
      const first = await visit('', 'missed')
      const second = await visit(first.id, 'later')
      expect([first.event, second.event?.data]).toEqual([reset('new'), '"missed"'])
      const edited = first.id.replace(/~.*/, second.id.replace(/.*~/, '~'))
      expect((await visit(edited, 'last')).event).toEqual(reset('unknown'))
      await server.end()
    },
  )
}
