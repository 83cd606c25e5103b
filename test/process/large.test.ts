import { createHash, randomBytes } from 'node:crypto'
import { readdirSync, readFileSync } from 'node:fs'
import { afterAll, beforeAll, expect, test } from 'vitest'
import { defineQueue, type Troupe } from '../../src/entry/index.ts'
import { ProcessCluster } from './cluster.ts'
import { until } from './os-process.ts'

const MEBIBYTE = 1024 * 1024
const FILM_BYTES = 50_000_000

const GROWTH_LIMIT_BYTES = 20 * MEBIBYTE
/** A node that catches up gets many pieces at once. It still must not hold the whole payload. */
const CATCH_UP_LIMIT_BYTES = 40 * MEBIBYTE

const films = defineQueue<Uint8Array>('films')

let cluster: ProcessCluster
let client: Troupe
beforeAll(async () => {
  cluster = await ProcessCluster.start()
  client = await cluster.client()
})
afterAll(() => cluster.close())

function sumOf(bytes: Uint8Array): string {
  return createHash('sha256').update(bytes).digest('hex')
}

/** The resident memory of each node's process. */
function residentBytes(): number[] {
  return cluster.names.map((name) => {
    const status = readFileSync(`/proc/${cluster.process(name).pid}/status`, 'utf8')
    return Number(/^VmRSS:\s+(\d+) kB/m.exec(status)?.[1]) * 1024
  })
}

/** The highest growth of each node's memory during a task. */
async function growthDuring(task: () => Promise<void>): Promise<number[]> {
  const before = residentBytes()
  let most = before
  const look = (): void => {
    const now = residentBytes()
    most = most.map((bytes, at) => Math.max(bytes, now[at] ?? 0))
  }
  const timer = setInterval(look, 10)
  await task().finally(() => clearInterval(timer))
  look()
  return most.map((bytes, at) => bytes - (before[at] ?? 0))
}

async function received(queue: typeof films, count: number): Promise<string[]> {
  const sums: string[] = []
  const worker = client.queue(queue).work(({ value }) => void sums.push(sumOf(value)), { concurrency: 4 })
  await until(() => sums.length >= count)
  await until(async () => {
    const { waiting, leased } = await client.queue(queue).stats()
    return waiting + leased === 0
  })
  await worker.drain()
  return sums
}

function pieceFiles(): string[] {
  return cluster.names.flatMap((name) =>
    readdirSync(cluster.directoryOf(name)).filter((file) => file.startsWith('pieces-')),
  )
}

// This test comes first, because it needs freshly started nodes.
test('a message of 50 MB arrives unchanged, a majority of the nodes grows by less than 20 MiB, and none by 40 MiB', async () => {
  const film = randomBytes(FILM_BYTES)
  const growth = await growthDuring(async () => {
    await client.queue(films).send(film, { timeout: 120_000 })
    expect(await received(films, 1)).toEqual([sumOf(film)])
  })
  // The upload waits only for a majority, so one node may fall behind on a busy machine.
  const [, middle, most] = growth.toSorted((one, other) => one - other)
  expect(middle).toBeLessThan(GROWTH_LIMIT_BYTES)
  expect(most).toBeLessThan(CATCH_UP_LIMIT_BYTES)
  await until(() => pieceFiles().length === 0)
})

test('a large message survives the kill of a node during its upload, and the node gets the missing pieces', async () => {
  const film = randomBytes(FILM_BYTES / 2)
  const victim = cluster.process('n2')
  const sent = client.queue(films).send(film, { timeout: 120_000 })
  await until(() => pieceFiles().length > 0)
  await victim.end('SIGKILL')
  await sent
  await cluster.startNode('n2')
  expect(await received(films, 1)).toEqual([sumOf(film)])
  await until(() => pieceFiles().length === 0)
})

test('a large waiting message survives when all nodes are killed and restarted', async () => {
  const film = randomBytes(FILM_BYTES / 5)
  await client.queue(films).send(film, { timeout: 120_000 })
  await Promise.all(cluster.names.map((name) => cluster.process(name).end('SIGKILL')))
  await Promise.all(cluster.names.map((name) => cluster.startNode(name)))
  expect(await received(films, 1)).toEqual([sumOf(film)])
})
