/** A replica of the application in the `unattended` workload, and the ledger of all its requests. */

import { defineMap } from '../../../src/api/data/map/map.ts'
import { defineQueue, type QueueDefinition } from '../../../src/api/message/queue.ts'
import { createTroupe } from '../../../src/api/runtime/open-troupe.ts'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import type { NodeId } from '../../../src/base/identity.ts'
import type { Millis } from '../../../src/base/time.ts'
import type { SimulatedCluster } from '../../../src/testing/simulation/cluster/cluster.ts'
import { Computer } from '../../../src/testing/simulation/world/computer.ts'
import { attempt } from '../workload.ts'

export const JOBS: QueueDefinition<string> = defineQueue<string>('jobs', { order: 'none', maxAttempts: 100 })
const COUNTS = defineMap<number>('counts')
const RANGED = defineMap<number>('ranged', { sharding: 'range' })
const REGISTERS = defineMap<number>('registers', { consensus: 'paxos' })
const NOTES = defineMap<number>('notes', { consistency: 'eventual', merge: 'last-writer-wins' })
const PAUSE_MS: Millis = 1000

interface Kind {
  make(troupe: Troupe, key: string): Promise<unknown>
  /** Returns how often the request has taken effect in each place. */
  effects(troupe: Troupe, key: string): readonly Promise<{ readonly value: number } | undefined>[]
}

const KINDS = {
  transaction: {
    make: (troupe, key) =>
      troupe.transaction(async (changes) => {
        for (const map of [COUNTS, RANGED]) changes.set(map, key, ((await changes.get(map, key)) ?? 0) + 1)
      }),
    effects: (troupe, key) => [troupe.map(COUNTS).get(key), troupe.map(RANGED).get(key)],
  },
  job: {
    make: (troupe, key) => troupe.queue(JOBS).send(key),
    effects: (troupe, key) => [troupe.map(COUNTS).get(key)],
  },
  register: {
    make: (troupe, key) => troupe.map(REGISTERS).set(key, 1),
    effects: (troupe, key) => [troupe.map(REGISTERS).get(key)],
  },
  note: {
    make: (troupe, key) => troupe.map(NOTES).set(key, 1),
    effects: (troupe, key) => [troupe.map(NOTES).get(key)],
  },
} satisfies Record<string, Kind>
const NAMES = ['transaction', 'job', 'register', 'note'] as const

export interface Request {
  readonly key: string
  readonly kind: (typeof NAMES)[number]
  readonly node: NodeId
  readonly begunAt: Millis
  endedAt?: Millis
  outcome: 'ok' | 'failed' | 'unknown'
  code?: string
}

/** Says what is wrong with the effects of a request; undefined if it has taken effect as its outcome promises. */
export async function audit(troupe: Troupe, request: Request): Promise<string | undefined> {
  const { kind, key, outcome } = request
  const counts = (await Promise.all(KINDS[kind].effects(troupe, key))).map((entry) => entry?.value ?? 0)
  const allowed = { ok: [1], failed: [0], unknown: [0, 1] }[outcome]
  if (allowed.some((times) => counts.every((count) => count === times))) return undefined
  return `${JSON.stringify(request)} has taken effect ${counts.join(' and ')} times`
}

/** The application beside a node. As behind a load balancer, it gets requests once it has been ready. */
export class Replica {
  readonly troupe: Troupe
  state: 'starting' | 'serving' | 'stopping' | 'stopped' = 'starting'
  /** Whether the load balancer has requests to send. */
  hasLoad = true
  readonly #cluster: SimulatedCluster
  readonly #computer: Computer
  readonly #node: NodeId
  readonly #ledger: Request[]

  constructor(cluster: SimulatedCluster, node: NodeId, ledger: Request[]) {
    const computer = new Computer(cluster.queue, `replica-${node}`)
    const driver = cluster.connect(computer, [node])
    this.troupe = createTroupe({ driver, clock: computer, scheduler: computer, random: cluster.fork() })
    this.#cluster = cluster
    this.#computer = computer
    this.#node = node
    this.#ledger = ledger
    computer.defer(() => {
      this.#run().catch((error: unknown) => {
        cluster.failure ??= error
      })
    })
  }

  kill(): void {
    this.#cluster.abandon(this.#computer)
    // Only this node may have the last writes to an eventually consistent map.
    const since = this.#cluster.queue.now() - PAUSE_MS
    for (const request of this.#ledger)
      if (request.kind === 'note' && request.node === this.#node && request.begunAt > since) request.outcome = 'unknown'
  }

  async #run(): Promise<void> {
    const { troupe } = this
    const random = this.#cluster.fork()
    while (!(await troupe.health()).isReady) await this.#sleep(PAUSE_MS / 4)
    troupe.queue(JOBS).work(async ({ value: key }, changes) => {
      changes.set(COUNTS, key, ((await troupe.map(COUNTS).get(key))?.value ?? 0) + 1)
    })
    for (this.state = 'serving'; this.state === 'serving'; await this.#sleep(PAUSE_MS * random.next()))
      if (this.hasLoad) await this.#request(NAMES[random.below(NAMES.length)] ?? 'job')
    await troupe.drain()
    this.state = 'stopped'
  }

  async #request(kind: Request['kind']): Promise<void> {
    const { queue } = this.#cluster
    const key = `${this.#ledger.length}`
    const request: Request = { key, kind, node: this.#node, begunAt: queue.now(), outcome: 'unknown' }
    this.#ledger.push(request)
    const result = await attempt<unknown>(KINDS[kind].make(this.troupe, key))
    request.outcome = result.outcome
    request.endedAt = queue.now()
    if (result.outcome !== 'ok') request.code = result.code
  }

  #sleep(duration: Millis): Promise<void> {
    return new Promise((resolve) => void this.#computer.at(this.#computer.now() + duration, resolve))
  }
}
