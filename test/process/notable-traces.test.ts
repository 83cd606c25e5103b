import { afterEach, expect, test } from 'vitest'
import { defineMap } from '../../src/api/data/map/map.ts'
import { open } from '../../src/platform/open.ts'
import { CollectorServer } from './collector-server.ts'
import { endAll, freePorts, main, OsProcess, until } from './os-process.ts'

afterEach(endAll)

/** Ten times as many calls as may begin a trace in a second. */
const CALLS = 200

test('a node that exports 1 % of all traces exports each failed call once, and its program counts them by shard', async () => {
  await using collector = await CollectorServer.start()
  const address = `127.0.0.1:${(await freePorts(1))[0]}`
  const sampling = { OTEL_TRACES_SAMPLER: 'traceidratio', OTEL_TRACES_SAMPLER_ARG: '0.01' }
  const node = new OsProcess(
    process.execPath,
    [main, 'start', '--listen', address, '--zipkin', collector.url],
    sampling,
  )
  await until(() => node.stdout.includes(address))
  await using troupe = await open({ connect: [address] })
  // A node begins to collect spans a moment after it is ready, and a program reports none until it has learnt of that.
  await until(async () => {
    await troupe.trace('probe', () => Promise.reject(new Error('a failure is always exported'))).catch(() => {})
    return collector.received.length > 0
  })
  const users = troupe.map(defineMap<number>('users'))
  const { receipt } = await users.set('ann', 0)
  await Promise.allSettled(Array.from({ length: CALLS }, () => users.set('ann', 1, { ifRevision: 0n })))
  const failures = (): number =>
    collector.received
      .flatMap(({ body }) => body as readonly { readonly name: string; readonly tags?: { readonly error?: string } }[])
      .filter(({ name, tags }) => name === 'set users' && tags?.error !== undefined).length
  await until(() => failures() >= CALLS)
  expect(failures()).toBe(CALLS)
  const { body } = await troupe.metrics()
  expect(body).toContain(`troupe_shard_errors_total{shard="${receipt.shard}",code="CONFLICT"} ${CALLS}`)
})
