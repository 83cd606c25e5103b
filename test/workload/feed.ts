/**
 * The `feed` workload: writers set, delete, expire and clear keys. At some moment their map gets a feed that begins with the
 * keys that exist, and a consumer rebuilds the map from it. The copy must equal the map, and each change must come once.
 */

import type { CallOptions, MapFeed } from '../../src/contract/contract.ts'
import { CHANGE_HEADER } from '../../src/contract/convention/feed.ts'
import { DEFAULT_QUEUE_RULES } from '../../src/contract/model/rules.ts'
import type { Program, ProgramContext } from '../../src/testing/simulation/cluster/program.ts'
import { attempt, auditor, producer, untilOk, type Workload, type WorkloadPorts } from './workload.ts'

const MAP = 'fed'
const KEYS = 'abcdefghijkl'.split('')
const CALL: CallOptions = { timeout: 5000 }
const KEEP_ALL = { keepMs: Infinity, keepBytes: Infinity, keepCount: Infinity, compact: false }
const TEXT = new TextEncoder()
const UTF8 = new TextDecoder()

interface Write {
  /** No two writes have the same value. */
  readonly value: string
  /** Whether all shards had the feed when the write began. */
  readonly isFed: boolean
  outcome: 'ok' | 'failed' | 'unknown'
}

interface Sent {
  readonly key: string
  readonly headers: Readonly<Record<string, string>>
  readonly payload: Uint8Array
}

interface Log {
  readonly writes: Write[]
  readonly copy: Map<string, string>
  readonly seenKeys: Set<string>
  readonly seenValues: Set<string>
  readonly broken: string[]
  readonly working: Set<string>
  isFed: boolean
  isAudited: boolean
}

export function feedWorkload({ random }: WorkloadPorts): Workload {
  const [seenKeys, seenValues, working] = [new Set<string>(), new Set<string>(), new Set<string>()]
  const log: Log = {
    writes: [],
    copy: new Map(),
    seenKeys,
    seenValues,
    broken: [],
    working,
    isFed: false,
    isAudited: false,
  }
  const to: MapFeed['to'] =
    random.next() < 0.5
      ? { kind: 'topic', name: 'changes', rules: { ...KEEP_ALL, partitions: 1 + random.below(4) } }
      : {
          kind: 'queue',
          name: 'changes',
          rules: { ...DEFAULT_QUEUE_RULES, limit: 5 + random.below(50), maxAttempts: 1000 },
        }
  const pauseMs = 50 + random.below(200)
  const make = (context: ProgramContext, number: number): Promise<unknown> =>
    change(context, `${context.name}.${number}`, log)
  const writers = ['writer-0', 'writer-1'].map((name) => producer(name, { working, pauseMs, make }))
  const unmade = (): string[] =>
    log.writes.flatMap(({ value, outcome }) =>
      outcome === 'failed' && seenValues.has(value) ? `${value} has failed, and was sent` : [],
    )
  return {
    programs: [auditorOf(log), consumerOf(to, log), ...writers],
    needsAll: true,
    isDone: () => log.isAudited,
    judge: () => [...log.broken, ...unmade()],
    history: log.writes,
  }
}

async function change({ driver, random }: ProgramContext, name: string, log: Log): Promise<unknown> {
  const [draw, first] = [random.next(), random.below(KEYS.length)]
  const key = KEYS[first] ?? ''
  if (draw < 0.02) return attempt(driver.maps.clear?.(MAP, CALL) ?? Promise.resolve(0))
  if (draw < 0.15) return attempt(driver.maps.delete(MAP, key, CALL))
  const keys = draw < 0.35 ? KEYS.slice(first, first + 3) : [key]
  const writes = keys.map((each): Write => ({ value: `${name}.${each}`, isFed: log.isFed, outcome: 'unknown' }))
  log.writes.push(...writes)
  const expiry = random.next() < 0.3 ? { ttl: 1 + random.below(1000) } : {}
  const sets = keys.map(
    (each) => ({ type: 'set', map: MAP, key: each, value: TEXT.encode(`${name}.${each}`), ...expiry }) as const,
  )
  const { outcome } = await attempt(
    draw < 0.35
      ? driver.transactions.commit({ map: MAP, key }, sets, CALL)
      : driver.maps.set(MAP, key, TEXT.encode(`${name}.${key}`), { ...CALL, ...expiry }),
    'FULL',
    'CONFLICT',
  )
  for (const write of writes) write.outcome = outcome
  return outcome
}

function take({ key, headers, payload }: Sent, { copy, seenKeys, seenValues, broken }: Log): void {
  const [kind, value] = [headers[CHANGE_HEADER], UTF8.decode(payload)]
  if (kind === 'set' && seenValues.has(value)) broken.push(`the set of ${value} came twice`)
  // A key from before the feed may go before the feed has sent it.
  if (kind !== 'set' && seenKeys.has(key) && copy.get(key) !== value)
    broken.push(`${key} went with ${value} (${kind}), but the copy had ${copy.get(key)}`)
  seenKeys.add(key)
  seenValues.add(value)
  if (kind === 'set') copy.set(key, value)
  else copy.delete(key)
}

function consumerOf(to: MapFeed['to'], log: Log): Program {
  return {
    name: 'consumer',
    isSpared: true,
    async run(_, context) {
      const { driver, random, sleep, ending: signal } = context
      await sleep(random.below(4000))
      const feed = { to, existing: true, isOfEntities: false }
      await untilOk(context, async () => driver.maps.setFeed?.(MAP, feed, CALL))
      log.isFed = true
      const read = async (): Promise<void> => {
        if (to.kind === 'topic') {
          for await (const { records } of driver.topics.subscribe(to, { from: 'earliest', batch: 100, signal }))
            for (const record of records) take(record, log)
          return
        }
        // A message may be delivered again, but keeps its id.
        const ids = new Set<string>()
        for await (const message of driver.queues.consume(to, { consumer: 'copy', credit: 20, signal })) {
          if (!ids.has(message.id)) take(message, log)
          ids.add(message.id)
          void message.acknowledge(CALL).catch(() => message.release({}).catch(() => {}))
        }
      }
      await read().catch((error: unknown) => signal.aborted || Promise.reject(error))
    },
  }
}

function auditorOf(log: Log): Program {
  return auditor(log, async (_, context) => {
    const scan = context.driver.maps.scan.bind(context.driver.maps, MAP, { from: '', until: '' })
    let differences: string[] = []
    for (let round = 0; round < 120; round++, await context.sleep(500)) {
      const entries = await untilOk(context, () => Array.fromAsync(scan({ ...CALL, reverse: false, limit: Infinity })))
      const map = new Map<string, string>(entries.map(({ key, value }) => [key, UTF8.decode(value)]))
      const unsent = log.writes.filter(
        ({ isFed, outcome, value }) => isFed && outcome === 'ok' && !log.seenValues.has(value),
      )
      differences = [
        ...KEYS.filter((key) => map.get(key) !== log.copy.get(key)).map(
          (key) => `${key} is ${map.get(key)}, and its copy ${log.copy.get(key)}`,
        ),
        ...unsent.map(({ value }) => `the set of ${value} was never sent`),
      ]
      if (log.isFed && differences.length === 0) return
    }
    log.broken.push(...differences, 'the copy has not caught up')
  })
}
