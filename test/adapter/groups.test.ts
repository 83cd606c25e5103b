import { afterAll, assert, describe, expect, test } from 'vitest'
import { defineTopic } from '../../src/api/message/topic.ts'
import { open } from '../../src/platform/open.ts'
import { endAll, until } from '../process/os-process.ts'
import { ENGINES } from './engines.ts'

const RECORDS = 300
const numbers = defineTopic<number>('numbers', { partitions: 4 })

afterAll(endAll)

describe('consumer groups whose members keep their state in the engine', () => {
  for (const name of ['nats', 'rabbitmq', 'redis']) {
    const engine = ENGINES[name]
    test.skipIf(engine?.version === undefined)(
      `a consumer group in ${name} reads every record, although the engine is killed and a member leaves`,
      { concurrent: true },
      async () => {
        assert(engine)
        const server = await engine.start()
        const [writer, ...readers] = await Promise.all(
          Array.from({ length: 3 }, () => open({ driver: engine.connect(server.address) })),
        )
        const seen = new Map(readers.map((reader) => [reader, new Set<number>()]))
        const reading = readers.map(async (reader) => {
          for await (const batch of reader.topic(numbers).subscribe({ group: 'g', batch: 5 })) {
            for (const { value } of batch.records) seen.get(reader)?.add(value)
            // A commit fails if the engine was away for too long: then another member gets the records again.
            await batch.commit().catch(() => undefined)
          }
        })
        for (const each of reading) each.catch(() => undefined)
        let published = 0
        const publish = async (): Promise<void> => {
          const from = published
          published += RECORDS
          for (let value = from; value < published; value++) {
            const isStored = (): Promise<boolean> =>
              writer
                ?.topic(numbers)
                .publish(value, { key: `${value}` })
                .then(
                  () => true,
                  () => false,
                ) ?? Promise.resolve(true)
            await until(isStored)
          }
        }
        const all = (): Set<number> => new Set([...seen.values()].flatMap((values) => [...values]))
        // A member that joins late finds nothing to read if the other one has read everything.
        do await publish()
        while ([...seen.values()].some(({ size }) => size === 0))
        await until(() => all().size === published)
        await server.kill()
        await server.restart()
        await publish()
        await until(() => all().size === published)
        await readers[0]?.close()
        await publish()
        await until(() => all().size >= published)
        expect(all().size).toBe(published)
        await Promise.all([writer, readers[1]].map((troupe) => troupe?.close()))
        await server.end()
      },
    )
  }
})
