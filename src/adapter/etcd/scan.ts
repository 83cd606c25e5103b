/** Reads a range of keys page by page, in both directions. */

import type { CallOptions, ReadOptions, ScanOptions } from '../../contract/contract.ts'
import { bytesOfText } from '../shared/value/binary-text.ts'
import { keysOf, METHODS, type Range, rangeRequest, type StoredKey } from './api.ts'
import type { EtcdClient } from './client.ts'

const FIRST_PAGE = 16
const LARGEST_PAGE = 1000
/** The size that a page of a scan should have, so that a page of large values fits into memory. */
const PAGE_BYTES = 1024 * 1024
/** How many keys a scan in reverse reads at once. */
const SEGMENT = 64

/** Yields the keys of a range. Each page is a read of its own. */
export async function* scan(client: EtcdClient, range: Range, options: ScanOptions): AsyncGenerator<StoredKey> {
  if (options.limit <= 0) return
  if (!options.reverse) {
    yield* forwards(client, range, options)
    return
  }
  const starts = await startsOf(client, range, options)
  let { until } = range
  for (const from of starts.reverse()) {
    const segment = await Array.fromAsync(forwards(client, { from, until }, options))
    for (const stored of segment.reverse()) {
      options.signal?.throwIfAborted()
      yield stored
    }
    until = from
  }
}

async function* forwards(
  client: EtcdClient,
  { from, until }: Range,
  options: ReadOptions & { readonly limit?: number },
): AsyncGenerator<StoredKey> {
  const isLocal = options.read === 'local'
  const method = isLocal ? METHODS.localRange : METHODS.range
  let size = FIRST_PAGE
  for (let next = from; Buffer.compare(bytesOfText(next), bytesOfText(until)) < 0;) {
    const request = rangeRequest({ from: next, until }, { limit: size, isLocal })
    const page = keysOf(await client.calls.run(options, (signal) => client.send(method, request, signal)))
    let bytes = 0
    for (const stored of page) {
      options.signal?.throwIfAborted()
      yield stored
      bytes += stored.key.length + stored.value.length
    }
    if (page.length < size) return
    next = `${page.at(-1)?.key}\0`
    size = Math.min(LARGEST_PAGE, size * 4, Math.max(1, Math.floor((PAGE_BYTES * page.length) / bytes)))
  }
}

/**
 * Finds the first key of each segment of a range, for a scan in reverse. etcd itself would read and sort the whole
 * range for every page in reverse order.
 */
async function startsOf(client: EtcdClient, { from, until }: Range, options: CallOptions): Promise<string[]> {
  const starts: string[] = [from]
  for (let next = from; ;) {
    const request = rangeRequest({ from: next, until }, { limit: LARGEST_PAGE, what: 'keys' })
    const page = keysOf(await client.calls.run(options, (signal) => client.send(METHODS.range, request, signal)))
    for (let at = SEGMENT; at < page.length; at += SEGMENT) starts.push(page[at]?.key ?? until)
    if (page.length < LARGEST_PAGE) return starts
    next = `${page.at(-1)?.key}\0`
    starts.push(next)
  }
}
