import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, test, vi } from 'vitest'
import { defineEntity } from '../../src/api/entity/definition/define.ts'
import { open } from '../../src/platform/open.ts'
import { ThreadRenewer } from '../../src/platform/renewer/thread-renewer.ts'
import { freePorts, until } from './os-process.ts'

test('the renewer of a program with a node, of a guest and of a client renews while the event loop is blocked', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'troupe-renewer-'))
  const listen = `127.0.0.1:${(await freePorts(1))[0]}`
  const secret = 'a secret that only this test knows'
  // Each program has its own entity. With the same one, the guest would count as a hot reload, and the first program
  // would resign, perhaps before it has asked for a lock.
  const entitiesOf = (name: string) => [
    defineEntity(name, { state: () => 0, handlers: { add: (self) => ++self.state } }),
  ]
  const ready = vi.spyOn(ThreadRenewer.prototype, 'ready')
  const node = { dataDir, listen, shards: 1, secret }
  const troupes = [
    await open({ ...node, entities: entitiesOf('host') }),
    await open({ ...node, entities: entitiesOf('guest') }),
    await open({ connect: [listen], secret, entities: entitiesOf('client') }),
  ]
  // Each driver starts its renewer before it asks for the lock of a shard.
  await until(async () => new Set(ready.mock.contexts).size === troupes.length)
  const renewers = [...new Set(ready.mock.contexts as ThreadRenewer[])]
  ready.mockRestore()
  await Promise.all(renewers.map((renewer) => renewer.ready()))

  const began = performance.now()
  const delegation = { renewed: { program: 'blocked' }, ttl: 1000, pauseLimit: 120_000 }
  const renewals = renewers.map((renewer) => renewer.take(delegation, began))
  const cell = new Int32Array(new SharedArrayBuffer(4))
  const renewed = () => renewals.map(({ renewerSentAt }) => renewerSentAt > began && renewerSentAt < performance.now())
  while (renewed().includes(false) && performance.now() < began + delegation.pauseLimit) Atomics.wait(cell, 0, 0, 20)
  expect(renewed()).toEqual([true, true, true])

  for (const troupe of troupes.reverse()) await troupe.close()
  rmSync(dataDir, { recursive: true, force: true })
})
