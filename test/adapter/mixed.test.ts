import { join } from 'node:path'
import { afterAll, expect, onTestFinished, test } from 'vitest'
import { endAll, OsProcess, root } from '../process/os-process.ts'
import { EtcdServer, hasEtcd } from './etcd-server.ts'
import { hasNats, NatsServer } from './nats-server.ts'

interface Output {
  readonly sum: number
  readonly spans: readonly {
    readonly name: string
    readonly id: string
    readonly trace: string
    readonly parent?: string
    readonly error?: string
  }[]
}

afterAll(endAll)

test.skipIf(!hasEtcd || !hasNats)(
  "one trace covers a queue on NATS, a lock on etcd and an actor on Troupe's own engine",
  async () => {
    const etcd = await EtcdServer.start()
    onTestFinished(() => etcd.end())
    const nats = await NatsServer.start()
    onTestFinished(() => nats.end())
    const words = [etcd.address, nats.address, nats.monitor, join(nats.directory, 'troupe')]
    const ended = await new OsProcess(process.execPath, [join(root, 'test/adapter/mixed-program.mjs'), ...words]).ended
    if (ended.code !== 0) throw new Error(`the program has failed: ${ended.stderr}`)

    const { sum, spans }: Output = JSON.parse(ended.stdout)
    expect(sum).toBe(7)
    expect(new Set(spans.map(({ trace }) => trace)).size).toBe(1)
    expect(spans.filter(({ error }) => error !== undefined)).toEqual([])
    const pathOf = (id: string | undefined): readonly string[] => {
      const span = spans.find((each) => each.id === id)
      return span === undefined ? [] : [...pathOf(span.parent), span.name]
    }
    const handler = 'POST /orders > send orders > process orders'
    expect(spans.map(({ id }) => pathOf(id).join(' > '))).toEqual(
      expect.arrayContaining([
        `${handler} > acquire billing`,
        `${handler} > till/add > till/add > print receipt`,
        `${handler} > settle orders`,
      ]),
    )
    // Troupe's own engine would give the same trace, so ask the other two whether they took part.
    expect(etcd.control('get', '--prefix', '--keys-only', 'troupe/locks/')).toContain('troupe/locks/billing/')
    expect(await nats.ask('STREAM.INFO.troupe-queues-orders')).toMatchObject({ state: { last_seq: 1, messages: 0 } })
  },
)
