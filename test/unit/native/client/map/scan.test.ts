import { expect, test } from 'vitest'
import { mergePages, type PageReader } from '../../../../../src/native/client/map/scan.ts'

const keyOf = (n: number): string => `${n}`.padStart(6, '0')

/** Scans keys that are spread over sources in turn. Returns the keys, and the size of each page that was read. */
async function scanned(sources: number, keys: number, { limit = Infinity, leaveAfter = Infinity } = {}) {
  const pages: number[] = []
  const readerOf =
    (source: number): PageReader =>
    async ({ from }, most) => {
      const entries = []
      let next = from === '' ? source : Number(from)
      for (; next < keys && entries.length < most; next += sources)
        entries.push({ key: keyOf(next), value: new Uint8Array(0), revision: 1 })
      pages.push(entries.length)
      return { entries, rest: next < keys ? { from: keyOf(next), until: '' } : undefined }
    }
  const all = Array.from({ length: sources }, (_, at) => ({ range: { from: '', until: '' }, read: readerOf(at) }))
  const found: string[] = []
  for await (const page of mergePages(all, { limit, reverse: false }))
    if (found.push(...page.map(({ key }) => key)) >= leaveAfter) break
  return { found, pages, read: pages.reduce((sum, size) => sum + size, 0) }
}

test.for([
  [1, 128],
  [16, 512],
  [256, 8192],
] as const)('a scan of %i sources that is left after 20 entries has read at most %i', async ([sources, most]) => {
  const { read } = await scanned(sources, 100_000, { leaveAfter: 20 })
  expect(read).toBeLessThanOrEqual(most)
})

test.for([
  [16, 5000, 2],
  [256, 5000, 1],
  [256, 50_000, 2],
] as const)('a full scan of %i sources with %i keys asks each at most %i times', async ([sources, keys, times]) => {
  expect((await scanned(sources, keys)).pages.length).toBeLessThanOrEqual(times * sources)
})

test('a scan with a low limit asks each source once', async () => {
  expect((await scanned(1, 5000, { limit: 700 })).pages).toEqual([700])
  expect((await scanned(16, 5000, { limit: 20 })).pages).toEqual(Array(16).fill(20))
})

test.for([
  [1, 0, Infinity],
  [1, 5000, 1001],
  [3, 5000, Infinity],
  [16, 513, Infinity],
  [16, 40_000, 30_001],
] as const)(
  'a scan of %i sources with %i keys yields each in order, up to its limit %f',
  async ([sources, keys, limit]) => {
    const { found, pages } = await scanned(sources, keys, { limit })
    expect(found).toEqual(Array.from({ length: Math.min(keys, limit) }, (_, n) => keyOf(n)))
    expect(pages.length).toBeLessThanOrEqual(keys / 1000 + 3 * sources)
  },
)
