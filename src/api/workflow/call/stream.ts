/** Reads the stream of a run from any offset, and follows it to the run's end. */

import { defined } from '../../../base/argument.ts'
import { IDEMPOTENT, retry } from '../../../call/retry.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { decodeFailure } from '../../message/failure-record.ts'
import type { RunStreamEntry } from '../definition/handle.ts'
import { readEntries } from '../history/codec.ts'
import { notFound } from '../history/commands.ts'
import { hasEnded } from '../history/head.ts'
import { parseCall, type StreamEntry } from '../history/record.ts'
import { derived, type RunValues } from '../history/values.ts'
import type { Commander } from './commander.ts'

type Entry = StreamEntry & { readonly offset: number }

export async function* readStream(
  commander: Commander,
  id: string,
  from: number,
  options: Pick<CallOptions, 'signal'>,
): AsyncGenerator<RunStreamEntry> {
  const { store } = commander
  const retrying = <Result>(read: () => Promise<Result>): Promise<Result> =>
    retry(store.parts, IDEMPOTENT, options.signal, read)
  for (let [offset, page] = [from, 0]; ; await commander.awaitEntry(id, offset, options)) {
    const head = await retrying(() => commander.headOf(id, options))
    if (head === undefined) throw notFound(store.nameOf(id))
    const { stream } = head
    if (stream !== undefined && offset < stream.length) {
      const read = (number: number): Promise<Entry[]> =>
        retrying(() => store.readPage(id, stream, number, options)).then(readEntries)
      if (offset === from && from > 0) page = await pageWith(offset, stream.pages, read)
      for (; page <= stream.pages; page++)
        yield* (await read(page)).filter((entry) => entry.offset >= offset).map((entry) => entryOf(entry, store.values))
      page = stream.pages
      offset = stream.length
    }
    if (hasEnded(head)) return
  }
}

/** Searches the page that has an offset. */
async function pageWith(offset: number, last: number, read: (page: number) => Promise<Entry[]>): Promise<number> {
  let [low, high] = [0, last]
  while (low < high) {
    const middle = Math.ceil((low + high) / 2)
    const [first] = await read(middle)
    if (first !== undefined && first.offset <= offset) low = middle
    else high = middle - 1
  }
  return low
}

function entryOf({ type, call, nonce, value, offset }: Entry, values: RunValues): RunStreamEntry {
  const entry = { offset, type, step: parseCall(call).name, call: derived(nonce, call).toString(36), value: undefined }
  if (type === 'value') return { ...entry, value: values.decode(value) }
  return { ...entry, ...defined({ error: decodeFailure(value) }) }
}
