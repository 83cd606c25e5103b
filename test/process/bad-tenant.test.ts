/** The campaign `tenants`: twenty tenants share a queue with one that floods, crashes, hangs and gets 429s. */

import { setTimeout as sleep } from 'node:timers/promises'
import { fileURLToPath } from 'node:url'
import { afterEach, expect, onTestFinished, test } from 'vitest'
import { defineQueue, isTroupeError, open, type TroupeQueue } from '../../src/entry/index.ts'
import { postgres } from '../../src/entry/postgres.ts'
import { sizeOf } from '../campaign.ts'
import { ProcessCluster } from './cluster.ts'
import { endAll, OsProcess } from './os-process.ts'
import { Postgres } from './postgres.ts'

const WORKER = fileURLToPath(new URL('./tenant-worker.mjs', import.meta.url))
const PHASE_MS = sizeOf('tenants', 40) * 1000
const LEASE_MS = 2000
const OPTIONS = {
  order: 'none',
  maxAttempts: 1,
  lease: LEASE_MS,
  attemptTimeout: 500,
  perKey: { limit: 1000, concurrency: 4 },
} as const
const CRASH_EVERY_MS = 20_000

afterEach(endAll)

/** Two workers, each of which starts again after its end. */
class Workers {
  readonly lives: OsProcess[] = []
  /** From each crash until its leases have ended and the next worker has been ready for a second. */
  readonly restarts: { from: number; to: number }[] = []
  isOver = false

  async start(address: string): Promise<void> {
    const worker = new OsProcess(process.execPath, [WORKER, address, JSON.stringify(OPTIONS)])
    this.lives.push(worker)
    void worker.ended.then(async () => {
      if (this.isOver) return
      const restart = { from: Date.now(), to: Number.POSITIVE_INFINITY }
      this.restarts.push(restart)
      await this.start(address).catch(() => {})
      restart.to = Math.max(Date.now(), restart.from + LEASE_MS) + 1000
    })
    await worker.says('ready')
  }

  /** When the handler of each value has first ended. */
  get done(): Map<string, number> {
    const lines = this.lives.flatMap(({ stdout }) => stdout.split('\n').map((line) => line.split(' ')))
    const ends = lines.map(([value = '', at]) => [value, Number(at)] as const).filter(([, at]) => at > 0)
    return new Map(ends.sort((one, other) => other[1] - one[1]))
  }
}

/** Each tenant sends five messages a second. Returns when each value was sent. */
async function behave(queue: TroupeQueue<string>, phase: string, duration: number): Promise<Map<string, number>> {
  const sent = new Map<string, number>()
  const sends: Promise<unknown>[] = []
  for (const end = Date.now() + duration; Date.now() < end; await sleep(10)) {
    const value = `${phase}-${sent.size}`
    sends.push(queue.send(value, { key: `tenant-${sent.size % 20}` }))
    sent.set(value, Date.now())
  }
  await Promise.all(sends)
  return sent
}

/** Sends up to 500 messages a second, and returns how many were refused. */
async function misbehave(queue: TroupeQueue<string>): Promise<number> {
  let [count, refused, crashAt] = [0, 0, Date.now() + 5000]
  for (const end = Date.now() + PHASE_MS; Date.now() < end; await sleep(20)) {
    const sends = Array.from({ length: 10 }, async (_, at) => {
      const isCrash = at === 0 && Date.now() > crashAt
      const value = isCrash ? 'crash' : (['hang', '429'][count++ % 50] ?? 'flood')
      try {
        await queue.send(value, { key: 'bad', priority: isCrash ? 1 : 0 })
        if (isCrash) crashAt += CRASH_EVERY_MS
      } catch (error) {
        if (!isTroupeError(error, 'FULL')) throw error
        refused++
      }
    })
    await Promise.all(sends)
  }
  return refused
}

const ENGINES = {
  'three nodes': async () => {
    const cluster = await ProcessCluster.start()
    onTestFinished(() => cluster.close())
    return { address: cluster.addresses.join(), troupe: await cluster.client() }
  },
  PostgreSQL: async () => {
    const server = await Postgres.start()
    const troupe = await open({ driver: postgres(server.address) })
    onTestFinished(() => troupe.close().then(() => server.end()))
    return { address: server.address, troupe }
  },
}

test.for(Object.entries(ENGINES))(
  'a bad tenant harms only itself on %s',
  { timeout: 3_600_000 },
  async ([name, begin]) => {
    const { address, troupe } = await begin()
    const queue = troupe.queue(defineQueue<string>('jobs', OPTIONS))
    const workers = new Workers()
    await Promise.all([workers.start(address), workers.start(address)])
    await behave(queue, 'warm', 3000)
    const calm = await behave(queue, 'calm', PHASE_MS)
    const [beside, refused] = await Promise.all([behave(queue, 'beside', PHASE_MS), misbehave(queue)])
    const missing = (done = workers.done) => [...calm.keys(), ...beside.keys()].filter((value) => !done.has(value))
    await expect.poll(() => missing(), { timeout: 60_000, interval: 500 }).toEqual([])
    workers.isOver = true

    const dead = new Set<string>()
    for await (const { key, value } of queue.deadLetters()) dead.add(`${key} ${String(value)}`)
    const { done, restarts } = workers
    const figuresOf = (sent: Map<string, number>) => {
      const times = [...sent].map(([value, at]) => [at, done.get(value) ?? 0] as const)
      const apart = times.filter(([at, end]) => restarts.every(({ from, to }) => end < from || at > to))
      const sorted = apart.map(([at, end]) => end - at).sort((one, other) => one - other)
      return { sent: sent.size, measured: apart.length, p99: sorted[Math.floor(sorted.length * 0.99)] ?? Number.NaN }
    }
    const figures = { calm: figuresOf(calm), beside: figuresOf(beside) }
    console.log(name, JSON.stringify({ ...figures, crashes: restarts.length, refused, dead: [...dead] }))
    expect([...dead].filter((letter) => !letter.startsWith('bad '))).toEqual([])
    expect([...dead]).toEqual(expect.arrayContaining(['bad crash', 'bad hang']))
    expect(done.has('429')).toBe(true)
    expect(refused).toBeGreaterThan(0)
    expect(figures.beside.measured).toBeGreaterThan(figures.beside.sent / 3)
    expect(figures.beside.p99).toBeLessThanOrEqual(3 * figures.calm.p99)
  },
)
