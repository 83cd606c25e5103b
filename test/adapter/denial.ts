/** Takes the rights from a program while its loops run, and gives them back. */

import { expect, onTestFinished } from 'vitest'
import { defineMap } from '../../src/api/data/map/map.ts'
import { defineQueue } from '../../src/api/message/queue.ts'
import { defineTopic } from '../../src/api/message/topic.ts'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import type { FacetDriver } from '../../src/contract/contract.ts'
import { open } from '../../src/platform/open.ts'
import { until } from '../process/os-process.ts'

const jobs = defineQueue<string>('denied', { order: 'none' })
const notes = defineMap<string>('denied')
const events = defineTopic<string>('denied-events', { partitions: 1 })

interface Loop {
  readonly run: (troupe: Troupe, see: (value: unknown) => void) => Promise<void>
  readonly write: (troupe: Troupe, value: string) => Promise<unknown>
  /** A part of the warning or of the reason with which the loop reports a denial. */
  readonly says: string
}

const LOOPS = {
  worker: {
    run: (troupe, see) => troupe.queue(jobs).work(({ value }) => see(value)).ended,
    write: (troupe, value) => troupe.queue(jobs).send(value),
    says: 'a worker may not',
  },
  watch: {
    async run(troupe, see) {
      for await (const { key } of troupe.map(notes).watch({ from: 0n })) see(key)
    },
    write: (troupe, value) => troupe.map(notes).set(value, ''),
    says: "the watch of 'denied'",
  },
  subscription: {
    async run(troupe, see) {
      for await (const { records } of troupe.topic(events).subscribe({ from: 'earliest' }))
        for (const { value } of records) see(value)
    },
    write: (troupe, value) => troupe.topic(events).publish(value),
    says: "'denied-events'",
  },
  group: {
    async run(troupe, see) {
      for await (const { records } of troupe.topic(events).subscribe({ group: 'g', autoCommit: true }))
        for (const { value } of records) see(value)
    },
    write: (troupe, value) => troupe.topic(events).publish(value),
    says: "'denied-events'",
  },
} satisfies Record<string, Loop>

interface Denial {
  readonly loops: readonly (keyof typeof LOOPS)[]
  /** The driver whose rights are taken, and one that keeps its rights. */
  readonly denied: FacetDriver
  readonly other: FacetDriver
  readonly deny: () => unknown
  readonly allow: () => unknown
}

/** Returns the loops that have reported the denial, and have then got what was written meanwhile. */
export async function outlasting({ loops: names, denied, other, deny, allow }: Denial): Promise<readonly string[]> {
  const said: string[] = []
  const listen = ({ message }: Error): void => void said.push(message)
  process.on('warning', listen)
  onTestFinished(() => void process.off('warning', listen))
  await using troupe = (await open({ driver: denied })) as Troupe
  await using writer = (await open({ driver: other })) as Troupe
  const loops = names.map((name) => ({ ...LOOPS[name], name, seen: new Set<unknown>() }))
  const ended = Promise.all(loops.map((loop) => loop.run(troupe, (value) => loop.seen.add(value))))
  const wait = (isDone: () => boolean | Promise<boolean>): Promise<unknown> => Promise.race([ended, until(isDone)])
  const writeAll = (value: string): Promise<unknown> => Promise.all(loops.map(({ write }) => write(writer, value)))
  await writeAll('before')
  await wait(() => loops.every(({ seen }) => seen.has('before')))
  expect(await troupe.health({ timeout: 60_000 })).toEqual({ isReady: true, isWritable: true, reasons: [] })
  await deny()
  await wait(async () => {
    const all = [...said, ...(await troupe.health({ timeout: 100 })).reasons]
    return loops.every(({ says }) => all.filter((text) => text.includes(says)).length >= sharing(loops, says))
  })
  await writeAll('meanwhile')
  await allow()
  await wait(() => loops.every(({ seen }) => seen.has('meanwhile')))
  await wait(async () => (await troupe.health()).isWritable)
  return loops.flatMap(({ name, seen }) => (seen.has('meanwhile') ? name : []))
}

function sharing(loops: readonly Loop[], says: string): number {
  return loops.filter((loop) => loop.says === says).length
}

/** The health of a program whose engine is away. */
export const AWAY: object = {
  isReady: false,
  isWritable: false,
  reasons: [expect.stringMatching(/^(UNREACHABLE|TIMEOUT): /)],
}
