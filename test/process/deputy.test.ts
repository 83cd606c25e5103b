import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { startDeputyThread, ThreadDeputy } from '../../src/platform/deputy/thread-deputy.ts'
import { LocalNode } from '../../src/platform/local-node.ts'
import { credentialsIn } from '../../src/platform/network/credentials.ts'
import { ProcessLog } from '../../src/platform/system/process-log.ts'
import { parseOptions } from '../../src/runtime/options.ts'
import { allocateMeters } from '../../src/telemetry/metric/memory.ts'
import { freePorts } from './os-process.ts'

test('the deputy of a program with a node, of a guest and of a client renews while the event loop is blocked', async () => {
  const dataDir = mkdtempSync(join(tmpdir(), 'troupe-deputy-'))
  const listen = `127.0.0.1:${(await freePorts(1))[0]}`
  const settings = parseOptions({ dataDir, listen, shards: 1, secret: 'a secret that only this test knows' }, {})
  const log = new ProcessLog(settings)
  const nodes = [1, 2].map(() => new LocalNode(settings, log, allocateMeters()))
  for (const node of nodes) await node.reach()
  const way = { ...credentialsIn(settings), connect: [listen], cluster: undefined }
  const deputies = [
    ...nodes.map((node) => new ThreadDeputy((port) => node.startDeputy(port), log)),
    new ThreadDeputy((port) => startDeputyThread(way, port), log),
  ]
  await Promise.all(deputies.map((deputy) => deputy.ready()))

  const began = performance.now()
  const errand = { renewed: { program: 'blocked' }, ttl: 1000, pauseLimit: 120_000 }
  const renewals = deputies.map((deputy) => deputy.take(errand, began))
  const cell = new Int32Array(new SharedArrayBuffer(4))
  const renewed = () => renewals.map(({ deputyAt }) => deputyAt > began && deputyAt < performance.now())
  while (renewed().includes(false) && performance.now() < began + errand.pauseLimit) Atomics.wait(cell, 0, 0, 20)
  expect(renewed()).toEqual([true, true, true])

  for (const deputy of deputies) deputy.close()
  for (const node of nodes.reverse()) await node.close()
  rmSync(dataDir, { recursive: true, force: true })
})
