import type { ByteReader, ByteWriter } from '../../../../base/binary/bytes.ts'
import type { SortedNames } from '../../../../base/key/sorted-names.ts'
import { KEY_LIMIT_BYTES } from '../../../../base/limit.ts'
import { STATUS } from '../../../format/command/command.ts'

const MOST_PAGE_ENTRIES = 1000

interface Listing {
  isListed(name: string): boolean
  encode(name: string): void
}

/** Answers `[after text, limit u32]` with a page of names. */
export function answerPage(reader: ByteReader, reply: ByteWriter, names: SortedNames, listing: Listing): boolean {
  const after = reader.text(KEY_LIMIT_BYTES)
  const limit = Math.max(1, Math.min(reader.u32(), MOST_PAGE_ENTRIES))
  if (reader.remaining > 0) return false
  const following: string[] = []
  for (let last: string | undefined = after; last !== undefined && following.length <= limit; ) {
    const some = names.after(last, limit + 1)
    following.push(...some.filter((name) => listing.isListed(name)))
    last = some.at(-1)
  }
  const page = following.slice(0, limit)
  reply.u8(STATUS.ok)
  reply.u53(0)
  reply.u8(following.length > page.length ? 1 : 0)
  reply.u32(page.length)
  for (const name of page) listing.encode(name)
  return true
}
