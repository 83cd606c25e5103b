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

/** Adds its number to each entity. */
async function createEach(troupe: Troupe): Promise<void> {
  let next = 0
  const work = async (): Promise<void> => {
    for (let at = next++; at < COUNT; at = next++) await troupe.entity(counter, `id-${at}`).with(PATIENT).add(at)
  }
  await Promise.all(Array.from({ length: INFLIGHT }, work))
}

/** Calls all entities at once. Returns those whose state is wrong, and after how many milliseconds each has answered. */
function readAll(troupe: Troupe): Promise<{ readonly wrong: readonly number[]; readonly times: number[] }> {
  const began = performance.now()
  const [wrong, times]: [number[], number[]] = [[], []]
  // An async function for each call would take as much memory and time as the call itself.
  return new Promise((resolve, reject) => {
    for (let at = 0; at < COUNT; at++) {
      const answered = ({ n }: { readonly n: number }): void => {
        if (n !== at) wrong.push(at)
        if (times.push(performance.now() - began) === COUNT) resolve({ wrong, times })
      }
      troupe.entity(counter, `id-${at}`).with(PATIENT).get().then(answered, reject)
    }
  })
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
    await createEach(troupe)
    // This also lets V8 optimize the code of queries, as it has in a cluster that is in use.
    expect((await readAll(troupe)).wrong).toEqual([])

    await nodes[0]?.end('SIGKILL')
    const { wrong, times } = await readAll(troupe)
    const [p50, p90, max] = [0.5, 0.9, 1].map((part) => quantile(times, part))
    if (process.env.ENTITIES !== undefined)
      console.log(JSON.stringify({ entities: COUNT, wrong: wrong.length, killToAnswerMs: { p50, p90, max } }))
    expect(wrong).toEqual([])
    expect(max).toBeLessThan(MOST_MS)
    await troupe.close()
  },
  3 * PATIENCE_MS,
)
