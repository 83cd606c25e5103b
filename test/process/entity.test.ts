import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, describe, expect, test } from 'vitest'
import { defineEntity } from '../../src/api/entity/definition/define.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import { open } from '../../src/platform/open.ts'
import { endAll, freePorts, OsProcess, root, until } from './os-process.ts'

const counter = defineEntity('counter', {
  state: () => ({ n: 0 }),
  handlers: { add: (self, by: number): number => (self.state.n += by) },
  queries: { get: (self) => ({ n: self.state.n, node: '' }) },
})
const IDS = Array.from({ length: 60 }, (_, at) => `id-${at}`)
const LONG_TIMEOUT = { timeout: 60_000 }

/** The value of each counter, and the nodes that run them. */
async function read(
  troupe: Troupe,
): Promise<{ readonly values: readonly number[]; readonly nodes: readonly string[] }> {
  const found = await Promise.all(IDS.map((id) => troupe.entity(counter, id).with(LONG_TIMEOUT).get()))
  return { values: found.map(({ n }) => n), nodes: [...new Set(found.map(({ node }) => node))].sort() }
}

test("an entity's code runs in the async context of its own caller or in none, and a forgotten promise ends only its run", async () => {
  const { stdout, stderr } = await new OsProcess(process.execPath, [join(root, 'test/process/entity-contexts.mjs')])
    .ended
  expect(stderr).toBe('')
  expect(JSON.parse(stdout)).toEqual({
    seen: [
      'ann: ann',
      'bob: bob',
      'eve: eve',
      'far 1: none',
      'far 2: none',
      'hook: none',
      'last: none',
      'listener: waiter',
      'timer: none',
    ],
    after: ['during the run', 'PROMISE_FORGOTTEN', 'alive', 4],
  })
})

describe('entities of three nodes', () => {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-entity-'))
  afterAll(async () => {
    await endAll()
    rmSync(directory, { recursive: true, force: true })
  })

  test('entities keep their state, and run each call once, while a node is killed', async () => {
    const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
    const script = join(root, 'test/process/entity-node.mjs')
    const nodes = ['n1', 'n2', 'n3'].map(
      (name) => new OsProcess(process.execPath, [script, name, join(directory, name), addresses.join(',')]),
    )
    await Promise.all(nodes.map((node) => node.says('runs entities')))
    const troupe = await open({ connect: addresses })
    const calls = IDS.map(async (id, at) => {
      for (let call = 0; call < 10; call++) {
        if (at === 0 && call === 5) nodes[0]?.kill('SIGKILL')
        await troupe.entity(counter, id).with(LONG_TIMEOUT).add(1)
      }
    })
    await until(async () => (await read(troupe)).nodes.length > 1)
    await Promise.all(calls)
    const { values, nodes: left } = await read(troupe)
    expect(values).toEqual(IDS.map(() => 10))
    expect(left).not.toContain('n1')
    await troupe.close()
  })
})
