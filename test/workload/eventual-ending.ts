/** The programs of the `eventual` workload that let keys expire, clear a map, and watch. */

import { defineMap } from '../../src/api/data/map/map.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import type { Millis } from '../../src/base/time.ts'
import type { Program, ProgramContext } from '../../src/testing/simulation/cluster/program.ts'
import type { EventualEvent } from './check/eventual.ts'
import { attempt, producer } from './workload.ts'

const CALL = { timeout: 3000 }
const DAY: Millis = 86_400_000

const sessions = defineMap<number>('sessions', { consistency: 'eventual', merge: 'last-writer-wins' })
const drafts = defineMap<number>('drafts', { consistency: 'eventual', merge: 'keep-both' })

interface Log {
  readonly events: EventualEvent[]
  readonly working: Set<string>
  /** The codes with which calls may fail, beside those of all workloads. */
  readonly codes: readonly string[]
}

export function endingPrograms(log: Log): readonly Program[] {
  const { working } = log
  const repeating = (name: string, make: typeof expire): Program =>
    producer(name, {
      working,
      pauseMs: 200,
      make: (context, at, troupe) => make(`${context.name}.${at}`, troupe, context, log),
    })
  return [repeating('expirer-0', expire), repeating('expirer-1', expire), repeating('clearer', clear), watcher(log)]
}

/** Reads what these programs have left. */
export async function readEnded(troupe: Troupe, timeout: Millis): Promise<EventualEvent> {
  const left: Record<string, number> = {}
  for await (const { key, value } of troupe.map(sessions).scan({ timeout })) left[key] = value
  const cleared: string[] = []
  for await (const { key } of troupe.map(drafts).scan({ timeout })) cleared.push(key)
  return { type: 'ended', sessions: left, cleared }
}

/** Replaces a value by one that expires. Then extends its time, or reads it when the time is over. */
async function expire(key: string, troupe: Troupe, { random, sleep }: ProgramContext, log: Log): Promise<void> {
  const map = troupe.map(sessions)
  const ttl = 200 + random.below(2000)
  log.events.push({ type: 'begin', key })
  const first = await attempt(map.set(key, 0, CALL), ...log.codes)
  if (first.outcome !== 'ok') return
  const second = await attempt(map.set(key, 1, { ...CALL, ttl, after: first.value.token }), ...log.codes)
  if (second.outcome !== 'ok') return
  const call = { ...CALL, after: second.value.token }
  const event: EventualEvent = { type: 'session', key, touch: undefined, found: undefined }
  log.events.push(event)
  const choice = random.next()
  if (choice < 0.5) {
    await sleep(random.below(ttl))
    event.touch = 'unknown'
    const touched = await attempt(map.touch(key, DAY, call), ...log.codes)
    if (touched.outcome === 'ok') event.touch = touched.value.existed ? 'ok' : undefined
  } else if (choice < 0.8) {
    await sleep(ttl + 1)
    const read = await attempt(map.get(key, call), ...log.codes)
    if (read.outcome === 'ok') event.found = read.value?.value
  }
}

/** Writes two keys, and clears their map. */
async function clear(prefix: string, troupe: Troupe, _: ProgramContext, log: Log): Promise<void> {
  const map = troupe.map(drafts)
  const keys = [`${prefix}.a`, `${prefix}.b`]
  let after: string | undefined
  for (const key of keys) {
    const set = await attempt(map.set(key, 1, { ...CALL, after }), ...log.codes)
    if (set.outcome !== 'ok') return
    after = set.value.token
  }
  const cleared = await attempt(map.clear({ ...CALL, after }), ...log.codes)
  if (cleared.outcome === 'ok') log.events.push({ type: 'clear', keys, count: cleared.value })
}

/** Creates the program that watches the sessions, and starts again when its watch ends. */
function watcher({ events }: Log): Program {
  return {
    name: 'watcher',
    isSpared: true,
    async run(troupe, { ending, sleep }) {
      while (!ending.aborted) {
        const event: EventualEvent = { type: 'watch', values: {}, isLost: false }
        try {
          await attempt(follow(troupe, event, events, ending), 'COMPACTED')
          event.isLost = true
          await sleep(100)
        } catch (error) {
          if (error !== ending.reason) throw error
        }
      }
    },
  }
}

async function follow(
  troupe: Troupe,
  event: EventualEvent & { readonly type: 'watch' },
  events: EventualEvent[],
  signal: AbortSignal,
): Promise<void> {
  for await (const change of troupe.map(sessions).watch({ signal, onStanding: () => events.push(event) }))
    event.values[change.key] = change.type === 'set' ? change.value : -1
}
