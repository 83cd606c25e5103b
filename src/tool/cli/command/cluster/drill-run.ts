/** Calls each kind of map through each node while the network is cut, and measures how soon everything works again. */

import { setTimeout as sleep } from 'node:timers/promises'
import { defineMap } from '../../../../api/data/map/map.ts'
import { isTroupeError } from '../../../../base/error.ts'
import type { Millis } from '../../../../base/time.ts'
import type { NodeClient } from '../../line/clients.ts'

export interface DrillNode {
  readonly name: string
  readonly isApart: boolean
  readonly client: NodeClient
}

export const CALLS = ['strongWrite', 'strongRead', 'eventualWrite', 'paxosWrite'] as const
export type Call = (typeof CALLS)[number]

/** How the calls of one kind ended. */
export interface Outcome {
  done: number
  /** Reads that returned an old value, as their receipts said. */
  stale: number
  /** The greatest age of a stale read. */
  oldestMs: Millis
  /** Calls that failed and changed nothing. */
  refused: number
  /** Writes that may have happened. */
  unknown: number
}

export type Tally = Readonly<Record<Call, Outcome>> & { readonly nodes: readonly string[] }

const NAME = 'troupe-drill'
const STRONG = defineMap<string>(NAME, { onPartition: 'read-stale' })
const EVENTUAL = defineMap<string>(NAME, { consistency: 'eventual', merge: 'last-writer-wins' })
const PAXOS = defineMap<string>(NAME, { consensus: 'paxos' })

/** The key that all nodes write. */
const SHARED = 'shared'
const PAUSE_MS: Millis = 250
const OPTIONS = { timeout: 1_000 }
const RECOVERY_MS: Millis = 30_000

export class DrillRun {
  readonly #nodes: readonly DrillNode[]
  readonly #cluster: string
  readonly #interruption: AbortSignal
  readonly #outcomes = new Map<string, Readonly<Record<Call, Outcome>>>()
  /**
   * The beginning of the keys in the Paxos map, which is new in each drill: a key that was deleted a moment ago answers
   * some writes with uncertainty.
   */
  readonly #began = Date.now()
  #endedAt = 0
  #writes = 0

  constructor(nodes: readonly DrillNode[], cluster: string, interruption: AbortSignal) {
    this.#nodes = nodes
    this.#cluster = cluster
    this.#interruption = interruption
    for (const { name } of nodes) {
      const outcomes = CALLS.map((call) => [call, { done: 0, stale: 0, oldestMs: 0, refused: 0, unknown: 0 }])
      this.#outcomes.set(name, Object.fromEntries(outcomes))
    }
  }

  /** Makes each call once while the network is whole, so that a cluster which does not work is not cut as well. */
  async prepare(): Promise<void> {
    for (const node of this.#nodes) for (const call of CALLS) await this.#call(node, call, {})
  }

  /** Cuts the network, and makes calls until it is whole again. */
  async split(duration: Millis): Promise<void> {
    // No node ends the cut before this time.
    this.#endedAt = performance.now() + duration
    await this.#tell(duration)
    const isOver = (): boolean => performance.now() >= this.#endedAt || this.#interruption.aborted
    const calls = this.#nodes.flatMap((node) => CALLS.map((call) => ({ node, call })))
    await Promise.all(
      calls.map(async ({ node, call }) => {
        while (!isOver()) {
          await this.#count(node, call)
          await sleep(PAUSE_MS)
        }
      }),
    )
    if (!this.#interruption.aborted) return
    await this.#tell(0)
    this.#endedAt = performance.now()
  }

  /** How the calls through these nodes have ended. */
  tally(side: readonly DrillNode[]): Tally {
    const of = (call: Call): Outcome => {
      const all = side.flatMap(({ name }) => this.#outcomes.get(name)?.[call] ?? [])
      const sum = (part: keyof Outcome): number => all.reduce((total, outcome) => total + outcome[part], 0)
      const oldestMs = Math.max(...all.map((outcome) => outcome.oldestMs))
      return { done: sum('done'), stale: sum('stale'), oldestMs, refused: sum('refused'), unknown: sum('unknown') }
    }
    const outcomes = Object.fromEntries(CALLS.map((call) => [call, of(call)])) as Record<Call, Outcome>
    return { nodes: side.map(({ name }) => name), ...outcomes }
  }

  /** Waits until all calls succeed on all nodes, and until the eventually consistent map is equal on them. */
  async recovery(): Promise<{
    readonly recoveredMs: Millis | undefined
    readonly convergedMs: Millis | undefined
    readonly conflicts: readonly string[]
  }> {
    const convergedMs = this.#since(async () => {
      const views = await Promise.all(this.#nodes.map(viewOf))
      return new Set(views).size === 1
    })
    const recovered = this.#nodes.map(({ client }) =>
      this.#since(async () => {
        await client.troupe.map(STRONG).set(SHARED, 'after', OPTIONS)
        await client.troupe.map(PAXOS).set(this.#keyOf(SHARED), 'after', OPTIONS)
        return true
      }),
    )
    const times = await Promise.all(recovered)
    const isRecovered = times.every((time) => time !== undefined)
    const settledMs = await convergedMs
    return {
      recoveredMs: isRecovered ? Math.max(...times.map((time) => time ?? 0)) : undefined,
      convergedMs: settledMs,
      conflicts: await this.#conflicts(),
    }
  }

  /** Ends the cut if it still lasts, empties the maps, and closes the clients. */
  async end(): Promise<void> {
    if (performance.now() < this.#endedAt) await this.#tell(0).catch(() => undefined)
    const [first] = this.#nodes
    if (first !== undefined) {
      const { troupe } = first.client
      const keys = [SHARED, ...this.#nodes.map(({ name }) => name)]
      const deleted = keys.map((key) => troupe.map(PAXOS).delete(this.#keyOf(key)))
      await Promise.allSettled([troupe.map(STRONG).clear(), troupe.map(EVENTUAL).delete(SHARED), ...deleted])
    }
    await Promise.allSettled(this.#nodes.map(({ client }) => client.close()))
  }

  #keyOf(name: string): string {
    return `${this.#began}/${name}`
  }

  /** Tells each node to cut its connections to the other side. */
  async #tell(duration: Millis): Promise<void> {
    const tell = ({ client, isApart }: DrillNode): Promise<void> => {
      const others = this.#nodes.filter((node) => node.isApart !== isApart).map(({ name }) => name)
      return client.split(this.#cluster, others, duration)
    }
    await Promise.all(this.#nodes.map(tell))
  }

  async #count(node: DrillNode, call: Call): Promise<void> {
    const outcome = this.#outcomes.get(node.name)?.[call]
    // A write that arrives after the cut would settle the conflict.
    const isLate = call === 'eventualWrite' && performance.now() + OPTIONS.timeout > this.#endedAt
    if (outcome === undefined || isLate) return
    try {
      const ageMs = await this.#call(node, call, OPTIONS)
      // A call that has outlasted the cut says nothing about it.
      if (performance.now() >= this.#endedAt) return
      if (ageMs === 0) outcome.done++
      else outcome.stale++
      outcome.oldestMs = Math.max(outcome.oldestMs, ageMs)
    } catch (error) {
      if (isTroupeError(error, 'OUTCOME_UNKNOWN')) outcome.unknown++
      else outcome.refused++
    }
  }

  /** Makes a call, and returns how old its answer is. */
  async #call({ name, client }: DrillNode, call: Call, options: { readonly timeout?: Millis }): Promise<Millis> {
    const { troupe } = client
    this.#writes++
    const value = `${name} ${this.#writes}`
    if (call === 'strongWrite') await troupe.map(STRONG).set(name, value, options)
    else if (call === 'eventualWrite') await troupe.map(EVENTUAL).set(SHARED, value, options)
    else if (call === 'paxosWrite') await troupe.map(PAXOS).set(this.#keyOf(name), value, options)
    else return (await troupe.map(STRONG).get(name, { ...options, receipt: true })).receipt.ageMs
    return 0
  }

  /** How long after the end of the cut `isSo` became true; undefined if that takes too long. */
  async #since(isSo: () => Promise<boolean>): Promise<Millis | undefined> {
    while (performance.now() < this.#endedAt + RECOVERY_MS) {
      if (await isSo().catch(() => false)) return Math.max(0, performance.now() - this.#endedAt)
      await sleep(20)
    }
    return undefined
  }

  async #conflicts(): Promise<readonly string[]> {
    const keys: string[] = []
    const [first] = this.#nodes
    if (first === undefined) return keys
    for await (const { key, context } of first.client.troupe.map(EVENTUAL).conflicts()) {
      keys.push(key)
      await first.client.troupe.map(EVENTUAL).set(key, 'settled', { context })
    }
    return keys
  }
}

/** The eventually consistent map as a node has it. Nodes can show the same winner before all have got the loser. */
async function viewOf({ client }: DrillNode): Promise<string> {
  const map = client.troupe.map(EVENTUAL)
  const view = [(await map.get(SHARED, OPTIONS))?.value]
  for await (const { key } of map.conflicts(OPTIONS)) view.push(key)
  return view.join('\n')
}
