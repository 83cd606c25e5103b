/** Groups and searches lists. */

/** Appends an item to the list of its key. */
export function appendTo<Key, Item>(lists: Map<Key, Item[]>, key: Key, item: Item): void {
  const list = lists.get(key)
  if (list === undefined) lists.set(key, [item])
  else list.push(item)
}

/**
 * Finds the lowest index below `count` that passes a test; `count` if there is none. If one passes, all later ones must
 * pass, too. Code that runs for each key or message has its own loop, which saves the calls.
 */
export function binarySearch(count: number, passes: (index: number) => boolean): number {
  let low = 0
  let high = count
  while (low < high) {
    const middle = (low + high) >>> 1
    if (passes(middle)) high = middle
    else low = middle + 1
  }
  return low
}
