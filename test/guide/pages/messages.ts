import { expect } from 'vitest'
import { CLOSE, type Pages, WAIT } from './page.ts'

export const MESSAGES: Pages = {
  'docs/guide/messages/threads.md': {
    reader: `
      import { readFileSync, writeFileSync } from 'node:fs'
      const page = readFileSync(new URL('${new URL('../../../docs/guide/messages/threads.md', import.meta.url).href}'), 'utf8')
      writeFileSync(new URL('./primes.mjs', import.meta.url), String(/^export default.*?^}/ms.exec(page)))`,
    end: `await searches.request(100); console.log((await troupe.map(largest).get('100'))?.value); ${CLOSE}`,
    prints: ['1229', '97'],
  },
  'docs/guide/messages/from-bullmq.md': {
    reader: 'async function deliver(template: string, { to }: { to: string }) { return template + " for " + to }',
    end: CLOSE,
    prints: ['welcome for ann@example.org'],
  },
  'docs/guide/messages/queues.md': {
    reader: `
      const delivered: string[] = []
      async function deliver({ to }: { to: string }, _: { signal: AbortSignal }) { delivered.push(to) }`,
    end: `
      while (delivered.length < 2) ${WAIT}
      console.log(delivered.sort().join(', '))
      await worker.drain()
      ${CLOSE}`,
    prints: ['ann@example.org, eve'],
  },
  'docs/guide/messages/flows.md': {
    reader: `
      const bound: unknown[] = []
      function bind(pages: readonly unknown[]) { bound.push(...pages) }`,
    end: `
      while (bound.length < 3) ${WAIT}
      console.log(bound.join(', '), 'and', total)
      ${CLOSE}`,
    prints: ['page 1, page 2, page 3 and 42'],
  },
  'docs/guide/messages/history.md': {
    reader: "async function deliver(to: string) { return 'sent to ' + to }",
    end: CLOSE,
    prints: ['the worker says: sent to ann@example.org'],
  },
  'docs/guide/messages/retries.md': { end: CLOSE, prints: ['0 of 0, 0 moved'] },
  'docs/guide/messages/schedules.md': {
    reader: 'async function report(_: { kind: string }, __: number | undefined) {}',
    end: `console.log((await troupe.schedules.list()).map(({ id }) => id).join(', ')); ${CLOSE}`,
    prints: [
      ...['beat', 'closing', 'new-year', 'nightly', 'payroll', 'quarter'].map((id) =>
        expect.stringMatching(new RegExp(`^${id} \\d+`)),
      ),
      'beat, closing, nightly, payroll, quarter, sync',
    ],
  },
  'docs/guide/messages/topics.md': {
    reader: `async function bill(value: { id: number }) { console.log('bill for', value.id) }`,
    end: CLOSE,
    prints: ['bill for 7', '90'],
  },
}
