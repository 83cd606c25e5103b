import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterAll, expect, test } from 'vitest'
import { quantile } from '../../src/cli/measure.ts'
import { defineEntity, open, type Troupe } from '../../src/index.ts'
import { endAll, freePorts, OsProcess, root, until } from './os-process.ts'

/** The number of entities; `npm run kills -- --entities N` sets it. */
const COUNT = Number(process.env.ENTITIES ?? 2000)
/** Calls under way at a time while the entities are created. */
const INFLIGHT = 2000
const PATIENCE_MS = 120_000 + 10 * COUNT
const PATIENT = { timeout: PATIENCE_MS }
/** The limit is strict only in the campaign, which has a machine without other load. */
const MOST_MS = process.env.ENTITIES === undefined ? PATIENCE_MS : 3000

/** Clients need only the name and the types of this entity. The nodes run it: see `entity-node.mjs`. */
const counter = defineEntity('counter', {
  state: () => ({ n: 0 }),
  handlers: { add: (self, by: number): number => (self.state.n += by) },
  queries: { get: (self) => ({ n: self.state.n, node: '' }) },
})

const directory = mkdtempSync(join(tmpdir(), 'troupe-entities-'))
afterAll(async () => {
  await endAll()
  rmSync(directory, { recursive: true, force: true })
})

/** Calls each entity once. Returns the numbers of those that do not answer as expected. */
async function callEach(
  inflight: number,
  call: (id: string, at: number) => Promise<boolean>,
): Promise<readonly number[]> {
  const wrong: number[] = []
  let next = 0
  const work = async (): Promise<void> => {
    while (next < COUNT) {
      const at = next++
      if (!(await call(`id-${at}`, at))) wrong.push(at)
    }
  }
  await Promise.all(Array.from({ length: inflight }, work))
  return wrong
}

async function nodesOf(troupe: Troupe): Promise<readonly string[]> {
  const found = new Set<string>()
  for (let at = 0; at < 100; at++) found.add((await troupe.entity(counter, `id-${at}`).with(PATIENT).get()).node)
  return [...found].sort()
}

test(
  `after one of three nodes that run ${COUNT} entities was killed, all entities soon answer with their state`,
  async () => {
    const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
    const script = join(root, 'test/process/entity-node.mjs')
    const nodes = ['n1', 'n2', 'n3'].map(
      (name) => new OsProcess(process.execPath, [script, name, join(directory, name), addresses.join(',')]),
    )
    await Promise.all(nodes.map((node) => node.says('runs entities')))
    const troupe = await open({ connect: addresses })
    await until(async () => (await nodesOf(troupe)).length === 3)
    const refused = await callEach(
      INFLIGHT,
      async (id, at) => (await troupe.entity(counter, id).with(PATIENT).add(at)) === at,
    )
    expect(refused).toEqual([])

    await nodes[0]?.end('SIGKILL')
    const killedAt = performance.now()
    const times: number[] = []
    const wrong = await callEach(COUNT, async (id, at) => {
      const { n } = await troupe.entity(counter, id).with(PATIENT).get()
      times.push(performance.now() - killedAt)
      return n === at
    })
    const [p50, p90, max] = [0.5, 0.9, 1].map((part) => quantile(times, part))
    if (process.env.ENTITIES !== undefined)
      console.log(JSON.stringify({ entities: COUNT, wrong: wrong.length, killToAnswerMs: { p50, p90, max } }))
    expect(wrong).toEqual([])
    expect(max).toBeLessThan(MOST_MS)
    await troupe.close()
  },
  3 * PATIENCE_MS,
)
