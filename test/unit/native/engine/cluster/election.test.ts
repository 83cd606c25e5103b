import { expect, test } from 'vitest'
import { createTroupe } from '../../../../../src/api/runtime/open-troupe.ts'
import type { Troupe } from '../../../../../src/api/runtime/troupe.ts'
import type { SeededRandom } from '../../../../../src/base/random.ts'
import type { CompleteDriver } from '../../../../../src/contract/middleware/complete.ts'
import { TestCluster } from './cluster.ts'

const MINUTES = 10
const TTL = 3000

interface Term {
  readonly epoch: bigint
  readonly from: number
  /** When the holder knew that its term was over, or was dead; Infinity while the term lasts. */
  until: number
  /** Whether the holder's own signal says that the term is over. */
  readonly isOver: () => boolean
}

interface Candidate {
  readonly driver: CompleteDriver
  readonly troupe: Troupe
  term: Term | undefined
}

/** Candidates that come and go for as long as the test runs, and all terms that they have had. */
class Elections {
  readonly cluster = new TestCluster(['n1', 'n2', 'n3'])
  readonly terms: Term[] = []
  readonly candidates: Candidate[] = []
  readonly failures: unknown[] = []

  enter(): void {
    const driver = this.cluster.application(true)
    const computer = this.cluster.computerOf(driver)
    const random = this.cluster.random.fork() as SeededRandom
    const troupe = createTroupe({ driver, clock: computer, scheduler: computer, random })
    const candidate: Candidate = { driver, troupe, term: undefined }
    this.candidates.push(candidate)
    this.#run(candidate).catch((error: unknown) => {
      if (!troupe.signal.aborted) this.failures.push(error)
    })
  }

  async #run(candidate: Candidate): Promise<void> {
    const { cluster, terms } = this
    for (;;) {
      const office = await candidate.troupe.campaign('scheduler', { ttl: TTL })
      // The office was lost before the candidate heard of its election.
      if (office.signal.aborted) continue
      const term = {
        epoch: office.token,
        from: cluster.queue.now(),
        until: Number.POSITIVE_INFINITY,
        isOver: () => office.signal.aborted,
      }
      candidate.term = term
      terms.push(term)
      await new Promise((resolve) => office.signal.addEventListener('abort', resolve, { once: true }))
      end(term, cluster.queue.now())
    }
  }

  /** Disturbs a random candidate, most often the one that holds the office. */
  async disturb(): Promise<void> {
    const { cluster, candidates } = this
    const { random } = cluster
    const holder = candidates.find(({ term }) => term !== undefined && term.until === Number.POSITIVE_INFINITY)
    const other = candidates[random.below(candidates.length)]
    const victim = (random.below(4) > 0 ? holder : undefined) ?? other
    if (victim === undefined) return
    const computer = cluster.computerOf(victim.driver)
    const kind = random.below(4)
    if (kind === 0) {
      computer.powerOff()
      this.#leave(victim)
    } else if (kind === 1) {
      void victim.troupe.close()
      this.#leave(victim)
    } else if (kind === 2) {
      // A suspended candidate does nothing, and when it wakes up, its signal aborts before anything else.
      const { term } = victim
      const since = cluster.queue.now()
      computer.pause()
      await cluster.run(500 + random.below(3 * TTL))
      if (term?.isOver() === true) end(term, since)
      computer.resume()
    } else {
      const leader = cluster.nodes[random.below(3)]
      leader?.drain(50, () => {})
    }
  }

  #leave(candidate: Candidate): void {
    if (candidate.term !== undefined) end(candidate.term, this.cluster.queue.now())
    this.candidates.splice(this.candidates.indexOf(candidate), 1)
    this.enter()
  }
}

function end(term: Term, now: number): void {
  term.until = Math.min(term.until, now)
}

test('killed candidates that wait for an office do not delay the election of a live candidate that waits behind them', async () => {
  const cluster = new TestCluster(['n1', 'n2', 'n3'])
  const elected: string[] = []
  const enter = async (candidate: string, ttl: number): Promise<CompleteDriver> => {
    const driver = cluster.application(true)
    const computer = cluster.computerOf(driver)
    const random = cluster.random.fork()
    const troupe = createTroupe({ driver, clock: computer, scheduler: computer, random })
    void troupe.campaign('scheduler', { ttl, candidate }).then(() => elected.push(candidate))
    await cluster.run(1000)
    return driver
  }
  const leader = await enter('leader', TTL)
  const dead = [await enter('second', 60_000), await enter('third', 60_000)]
  await enter('fourth', 60_000)
  for (const driver of dead) cluster.kill(driver)
  cluster.kill(leader)
  await cluster.run(TTL + 1000)
  expect(elected).toEqual(['leader', 'fourth'])
})

// All clocks run at the same speed here. Different speeds are left to the margin of a sixteenth of the ttl.
test('only one of five candidates holds the office at a time, and fencing tokens grow, while candidates are killed, suspended and closed', {
  tags: 'long',
}, async () => {
  const elections = new Elections()
  const { cluster, terms } = elections
  for (let count = 0; count < 5; count++) elections.enter()
  while (cluster.queue.now() < MINUTES * 60_000) {
    await cluster.run(1000 + cluster.random.below(5000))
    await elections.disturb()
  }
  expect(elections.failures).toEqual([])
  expect(terms.length).toBeGreaterThan(50)
  for (const [at, term] of terms.entries()) {
    const next = terms[at + 1]
    if (next === undefined) break
    expect(next.epoch).toBeGreaterThan(term.epoch)
    expect(next.from).toBeGreaterThanOrEqual(term.until)
  }
})
