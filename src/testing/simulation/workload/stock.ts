/** The kinds of data with which the `space` workload fills disks. Each can be added, counted and deleted. */

import { defineMap } from '../../../api/data/map/map.ts'
import { defineQueue } from '../../../api/message/queue.ts'
import { defineTopic } from '../../../api/message/topic.ts'
import type { Troupe } from '../../../api/runtime/troupe.ts'

export interface Stock {
  /** About how many bytes one `add` stores. */
  readonly bytes: number
  add(number: number): Promise<unknown>
  /** Returns the numbers of the items that are there. */
  read(): Promise<readonly number[]>
  /** Deletes all items. May be repeated after a failure. */
  remove(): Promise<unknown>
}

type Item = readonly [number: number, padding: string]

const PATIENT = { timeout: 10_000 }
const [SMALL, LARGE, HUGE] = [170, 1500, 6000]

interface Keyed {
  set(key: string, value: Item, options: typeof PATIENT): Promise<unknown>
  delete(key: string, options: typeof PATIENT): Promise<unknown>
  scan(): AsyncIterable<{ readonly key: string }>
}

const itemOf = (number: number, bytes: number): Item => [number, 'x'.repeat(bytes)]

async function all<Value>(values: AsyncIterable<Value>): Promise<readonly Value[]> {
  const found: Value[] = []
  for await (const value of values) found.push(value)
  return found
}

function keys(map: Keyed): Stock {
  const read = async (): Promise<readonly number[]> => (await all(map.scan())).map(({ key }) => Number(key))
  return {
    bytes: HUGE,
    add: (number) => map.set(`${number}`, itemOf(number, HUGE), PATIENT),
    read,
    remove: async () => Promise.all((await read()).map((number) => map.delete(`${number}`, PATIENT))),
  }
}

function cleared(map: Keyed & { clear(options: typeof PATIENT): Promise<unknown> }): Stock {
  return { ...keys(map), remove: () => map.clear(PATIENT) }
}

/** @param end how the messages end: by a purge, an acknowledgement, or as dead letters that are purged */
function messages(troupe: Troupe, bytes: number, end: 'purge' | 'acknowledge' | 'reject'): Stock {
  const queue = troupe.queue(defineQueue<Item>(`${end}-${bytes}`, { order: 'none', maxAttempts: 100 }))
  return {
    bytes,
    add: (number) => queue.send(itemOf(number, bytes), { headers: { n: `${number}` }, ...PATIENT }),
    read: async () => (await all(queue.peek({ limit: 100_000 }))).map(({ headers }) => Number(headers.n)),
    async remove() {
      let left = end === 'purge' ? 0 : (await queue.stats(PATIENT)).waiting
      const settled: Promise<void>[] = []
      for await (const message of left === 0 ? [] : queue.receive({ prefetch: 100 })) {
        const done = end === 'reject' ? message.reject('unwanted', PATIENT) : message.acknowledge(PATIENT)
        done.catch(() => undefined)
        settled.push(done)
        if (--left > 0) continue
        await Promise.all(settled)
        break
      }
      if (end !== 'acknowledge') await queue.purge('all', PATIENT)
    },
  }
}

function records(troupe: Troupe): Stock {
  const topic = troupe.topic(defineTopic<Item>('records', { partitions: 1 }))
  return {
    bytes: HUGE,
    add: (number) => topic.publish(itemOf(number, HUGE), PATIENT),
    read: async () => (await topic.peek({ partition: 0, limit: 1000 })).map(({ value: [number] }) => number),
    remove: () => topic.delete(PATIENT),
  }
}

export const STOCKS: Readonly<Record<string, (troupe: Troupe) => Stock>> = {
  'keys of a map': (troupe) => keys(troupe.map(defineMap<Item>('keys'))),
  'a whole map': (troupe) => cleared(troupe.map(defineMap<Item>('whole'))),
  'a range map': (troupe) => cleared(troupe.map(defineMap<Item>('range', { sharding: 'range' }))),
  'an eventual map': (troupe) =>
    keys(troupe.map(defineMap<Item>('eventual', { consistency: 'eventual', merge: 'last-writer-wins' }))),
  'a Paxos map': (troupe) => keys(troupe.map(defineMap<Item>('paxos', { consensus: 'paxos' }))),
  'acknowledged messages': (troupe) => messages(troupe, SMALL, 'acknowledge'),
  'dead letters': (troupe) => messages(troupe, SMALL, 'reject'),
  'large payloads': (troupe) => messages(troupe, LARGE, 'purge'),
  'a topic': (troupe) => records(troupe),
}
