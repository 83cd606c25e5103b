/** Runs a random program on the memory driver and on PostgreSQL, and shortens it if their answers differ. */

import { setTimeout as sleep } from 'node:timers/promises'
import type { Engines } from './engines.ts'
import { LOCK_STEPS, stateOfLocks } from './lock-steps.ts'
import { entriesOf, MAP_STEPS, watchMap } from './map-steps.ts'
import { LEASE_MS, QUEUE_STEPS, QUEUES, stateOfQueue, TURN_STEPS } from './queue-steps.ts'
import { Draw, Side, type Steps } from './side.ts'

export const KINDS = {
  maps: { ...MAP_STEPS, ...LOCK_STEPS },
  locks: LOCK_STEPS,
  turns: TURN_STEPS,
  queues: { ...QUEUE_STEPS, acquire: [1, LOCK_STEPS.acquire[1]], unlock: [1, LOCK_STEPS.unlock[1]] },
} satisfies Record<string, Steps>

const STEPS = 80
/** How often the test looks for a grant or a change that comes without a call. It looks less often while it shortens. */
const LOOKS = { first: 1000, later: 30 }

interface Program {
  readonly steps: Steps
  readonly seed: number
  /** The seed of each call, so that removing one leaves the others as they are. */
  readonly calls: readonly number[]
  readonly looks: number
}

let programs = 0

/** Returns a short program with different answers, as text; undefined if the program of this seed has none. */
export async function differenceOf(engines: Engines, steps: Steps, seed: number): Promise<string | undefined> {
  const calls = Array.from({ length: STEPS }, (_, at) => seed * STEPS + at)
  let best = await run(engines, { steps, seed, calls, looks: LOOKS.first })
  if (best === undefined) return undefined
  for (const size of [16, 8, 4, 2, 1]) {
    for (let at: number = best.made.length - size; at >= 0; at = Math.min(at, best.made.length) - size)
      best = (await run(engines, { steps, seed, calls: best.made.toSpliced(at, size), looks: LOOKS.later })) ?? best
  }
  return [`seed ${seed}`, ...best.lines].join('\n')
}

/** Returns the run if it has found a difference. */
async function run(engines: Engines, program: Program): Promise<Run | undefined> {
  const [memory, postgres] = await engines.next()
  const prefix = `program-${++programs}.`
  const sides = [new Side(memory, program.seed, prefix), new Side(postgres, program.seed, prefix)] as const
  const found = new Run(engines, program, sides)
  try {
    await Promise.all(sides.map(watchMap))
    return (await found.agrees()) ? undefined : found
  } finally {
    for (const { ending, requests, leases } of sides) {
      ending.abort()
      for (const { cancel } of requests) cancel.abort()
      await Promise.all([...requests.map(({ hold }) => hold?.release({})), ...leases.map((lease) => lease.end({}))])
    }
  }
}

class Run {
  readonly lines: string[] = []
  readonly made: number[] = []
  readonly #engines: Engines
  readonly #program: Program
  readonly #sides: readonly [memory: Side, postgres: Side]

  constructor(engines: Engines, program: Program, sides: readonly [Side, Side]) {
    this.#engines = engines
    this.#program = program
    this.#sides = sides
  }

  async agrees(): Promise<boolean> {
    const { steps, calls, looks } = this.#program
    const queues = 'take' in steps ? QUEUES.map((name) => this.#sides[0].prefix + name) : []
    const lots = Object.entries(steps).flatMap(([name, [weight, step]]) =>
      Array.from({ length: weight }, () => ({ name, step })),
    )
    for (const call of calls) {
      this.made.push(call)
      const draw = new Draw(call)
      const ms = draw.maybe(0.1, draw.of(1000, 1000, 3000, 3000, 10_000, LEASE_MS))
      await this.#engines.advance(ms ?? 1, queues)
      if (ms !== undefined) {
        this.lines.push(`${ms} ms pass`)
        continue
      }
      const [{ name, step }, seed] = [draw.of(...lots), draw.below(2 ** 31)]
      if (!(await this.#compare(name, (side) => step(side, new Draw(seed))))) return false
      if (name in LOCK_STEPS && !(await this.#compare('locks', stateOfLocks, looks))) return false
    }
    for (const queue of queues) if (!(await this.#compare('queue', (side) => stateOfQueue(side, queue)))) return false
    return (
      (await this.#compare('map', (side) => entriesOf(side, `${side.prefix}m`))) &&
      this.#compare('watch', ({ changes }) => changes, looks)
    )
  }

  async #compare(name: string, ask: (side: Side) => unknown, looks = 1): Promise<boolean> {
    const [memory, postgres] = this.#sides
    const answer = async (side: Side): Promise<string> => {
      side.said = []
      const found = await (async () => ask(side))().catch((error) => error)
      // Both sides number the ids in the order in which they show them.
      side.show(side.said)
      return side.show(found)
    }
    const expected = await answer(memory)
    let found = await answer(postgres)
    for (let left = looks - 1; left > 0 && found !== expected; left--)
      found = await sleep(10).then(() => answer(postgres))
    const call = `${name} ${memory.show(memory.said)}`
    this.lines.push(
      found === expected ? `${call} → ${found}` : `${call}\n  memory:     ${expected}\n  PostgreSQL: ${found}`,
    )
    return found === expected
  }
}
