import { describe, expect, test } from 'vitest'
import { defineQueue, isTroupeError, type ReceivedMessage, type Troupe } from '../../src/entry/index.ts'
import { type ApplicationContext, type FaultKind, simulateApplication } from '../../src/entry/simulation.ts'

const KEYS = 3
const jobs = defineQueue<Job>('jobs', { lease: 3000, maxAttempts: 1000 })

interface Job {
  readonly sender: string
  readonly number: number
}

/** The results of all applications in a run. It outlives killed ones. */
class Record {
  readonly accepted = new Set<string>()
  readonly delivered = new Set<string>()
  readonly acknowledged = new Set<string>()
  /** The newest acknowledged message of each key and sender. */
  readonly #newest = new Map<string, number>()

  get isDone(): boolean {
    return [...this.accepted].every((name) => this.delivered.has(name))
  }

  accept(job: Job): void {
    this.accepted.add(nameOf(job))
  }

  /** Records an acknowledgement by `call`, which may fail, and checks the order of the key. */
  async acknowledge(job: Job, key: string, call: () => Promise<void>): Promise<void> {
    const name = nameOf(job)
    const line = `${job.sender} ${key}`
    const newest = this.#newest.get(line) ?? -1
    await call()
    if (this.acknowledged.has(name)) throw new Error(`${name} was acknowledged twice`)
    // A message may arrive late if its sender was told that the outcome is unknown.
    const isLate = newest > job.number && this.accepted.has(name)
    if (isLate) throw new Error(`${name} of ${key} was delivered after ${newest} was acknowledged`)
    this.acknowledged.add(name)
    this.#newest.set(line, Math.max(this.#newest.get(line) ?? -1, job.number))
  }
}

const nameOf = ({ sender, number }: Job): string => `${sender}.${number}`

/** Returns whether a call succeeded. Rejects with errors that faults cannot cause. */
async function underFaults(call: Promise<unknown>, ...more: string[]): Promise<boolean> {
  try {
    await call
    return true
  } catch (error) {
    const isExpected = isTroupeError(error) && [...EXPECTED, ...more].includes(error.code)
    if (!isExpected) throw error
    return false
  }
}
const EXPECTED = ['NO_QUORUM', 'OUTCOME_UNKNOWN', 'TIMEOUT', 'UNREACHABLE', 'OVERLOADED']

async function send(troupe: Troupe, { node, start, signal, sleep }: ApplicationContext, record: Record): Promise<void> {
  const sender = `${node}-${start}`
  for (let number = 0; !signal.aborted; number++) {
    const job = { sender, number }
    const sent = troupe.queue(jobs).send(job, { key: `k${number % KEYS}`, timeout: 5000 })
    if (await underFaults(sent)) record.accept(job)
    await sleep(100)
  }
}

async function receive(
  troupe: Troupe,
  { sleep }: ApplicationContext,
  record: Record,
  ended: AbortSignal,
): Promise<void> {
  const handle = async (message: ReceivedMessage<Job>): Promise<void> => {
    record.delivered.add(nameOf(message.value))
    await sleep(20)
    const acknowledge = () => message.acknowledge({ timeout: 10_000 })
    await underFaults(record.acknowledge(message.value, message.key, acknowledge), 'FENCED', 'LEASE_LOST')
  }
  try {
    for await (const message of troupe.queue(jobs).receive({ prefetch: 4, signal: ended })) await handle(message)
  } catch (error) {
    if (!ended.aborted) throw error
  }
}

async function run(
  seed: number,
  faults: readonly FaultKind[],
): Promise<{ failure: string | undefined; record: Record }> {
  const record = new Record()
  const { failure } = await simulateApplication(
    async (troupe, context) => {
      const end = new AbortController()
      const receiving = receive(troupe, context, record, end.signal)
      await send(troupe, context, record)
      while (!record.isDone) await context.sleep(100)
      end.abort()
      await receiving
    },
    { seed, nodes: 3, shards: 2, duration: '20s', faults },
  )
  return { failure, record }
}

describe('a queue under faults', () => {
  const cases: readonly (readonly [number, readonly FaultKind[]])[] = [
    [13, ['crash', 'slow-disk']],
    [14, ['power', 'pause']],
    [28, ['pause', 'partition']],
    [30, ['pause', 'clock']],
    [35, ['crash', 'power', 'pause', 'partition']],
    [6, ['crash', 'power', 'pause', 'partition', 'clock', 'slow-disk', 'network']],
  ]
  test.each(cases)(
    'a queue under faults loses no accepted message, settles each once, and keeps the order of keys: seed %i, %j',
    async (seed, faults) => {
      const { failure, record } = await run(seed, faults)
      expect(failure).toBeUndefined()
      expect(record.isDone).toBe(true)
      // Faults decide how many acknowledgements succeed, but there must be some.
      expect(record.acknowledged.size).toBeGreaterThan(0)
    },
  )
})
