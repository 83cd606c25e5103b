/**
 * Shows what jobs need beside a queue: a time limit, a parent job that copes with a failed part, a look at running jobs,
 * cancellation, and a calendar (docs/guide/messages/queues.md).
 */

import { setTimeout as sleep } from 'node:timers/promises'
import { defineQueue, open } from 'troupe'

const pages = defineQueue<string>('pages', { attemptTimeout: '300ms', maxAttempts: 1 })
const books = defineQueue<string>('books')
const films = defineQueue<string>('films')

const troupe = await open()

// A book is printed when its pages are done. Each page may take 300 ms, and the book is printed even if its map takes
// longer.
troupe.queue(pages).work(
  async ({ value }, { result, signal }) => {
    if (value === 'map') await sleep(60_000, undefined, { signal })
    result(value)
  },
  { concurrency: 3 },
)
troupe.queue(books).work(async ({ value }, { childOutcomes, result }) => {
  const outcomes = await childOutcomes()
  const done = outcomes.flatMap((page) => (page.state === 'done' ? [page.result] : []))
  const failures = outcomes.flatMap((page) => (page.state === 'dead' ? [page.lastError?.code] : []))
  result(`${value} has ${done.join(' and ')}, and lacks ${failures.length} page: ${failures.join()}`)
})
const atlas = await troupe.queue(books).sendFlow('atlas', ({ send }) => {
  send(pages, 'cover')
  send(pages, 'map', { ifDead: 'continue' })
  send(pages, 'index')
})
console.log(await troupe.queue(books).result(atlas.id))

// An id of your choice finds a job, even while a worker handles it.
const film = { deduplicate: 'film-7' }
const queue = troupe.queue(films)
const cancelled = new Promise<void>((resolve) => {
  queue.work(
    async (_, { signal }) => {
      signal.addEventListener('abort', () => resolve())
      await sleep(60_000, undefined, { signal })
    },
    { consumer: 'studio' },
  )
})
await queue.send('a long film', film)
while ((await queue.inspect(film))?.holder?.startedAt === undefined) await sleep(10)
for await (const { value, holder } of queue.peek({ state: 'leased' }))
  console.log(`${holder?.consumer} works on ${String(value)}, attempt ${holder?.attempt}`)
await queue.remove(film)
await cancelled
console.log('the film is cancelled')

// This schedule fires every other Friday at nine in Berlin, in summer and in winter. While one run is not done, the
// next one is skipped.
const every = { every: '2 weeks', on: 'friday', at: '09:00', timeZone: 'Europe/Berlin', from: '2040-01-06' } as const
await troupe.schedule(books, 'payroll', every, { value: 'payroll', overlap: 'skip' })
const [payroll] = await troupe.schedules.list()
console.log('the next payroll runs at', new Date(payroll?.nextAt ?? 0).toISOString())

await troupe.close()
