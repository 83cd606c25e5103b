/** The pager for all answers that have a cursor. A page ends at its limit, or earlier if its items are large. */

/** How many characters as JSON the items of a page may have: a single value may have a megabyte. */
const MOST_CHARACTERS = 4 * 1024 * 1024

interface Paging<Found, Item, Cursor> {
  readonly limit: number
  readonly itemOf: (found: Found) => Item
  /** Returns `next` of a page that ends between these two. */
  readonly cursorOf: (last: Found, following: Found) => Cursor
  /** Returns further characters that count towards the size of the page. */
  readonly hiddenIn?: (item: Item) => number
  /** Whether to read on after the page is full, for a source that counts. */
  readonly readsAll?: boolean
}

/** Takes a page from the beginning of the source. It has `next` only if the source has more. */
export async function pageOf<Found, Item, Cursor>(
  source: AsyncIterable<Found> | Iterable<Found>,
  { limit, itemOf, cursorOf, hiddenIn, readsAll = false }: Paging<Found, Item, Cursor>,
): Promise<{ readonly items: readonly Item[]; readonly next?: Cursor }> {
  const items: Item[] = []
  let characters = 0
  let last: Found | undefined
  let next: Cursor | undefined
  for await (const found of source) {
    if (last !== undefined && (items.length >= limit || characters >= MOST_CHARACTERS)) {
      next ??= cursorOf(last, found)
      if (readsAll) continue
      break
    }
    const item = itemOf(found)
    items.push(item)
    characters += JSON.stringify(item).length + (hiddenIn?.(item) ?? 0)
    last = found
  }
  return next === undefined ? { items } : { items, next }
}
