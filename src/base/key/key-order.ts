/**
 * Compares two keys by their UTF-8 bytes. JavaScript compares UTF-16 units, which differs only where a surrogate (a
 * character above U+FFFF) meets a character from U+E000 on.
 */
export function compareKeys(a: string, b: string): number {
  const length = Math.min(a.length, b.length)
  for (let at = 0; at < length; at++) {
    const left = a.charCodeAt(at)
    const right = b.charCodeAt(at)
    if (left !== right) return rank(left) - rank(right)
  }
  return a.length - b.length
}

/** Whether `key` lies in the range [from, until). An empty `until` means the end of all keys. */
export function isInRange(key: string, from: string, until: string): boolean {
  return compareKeys(key, from) >= 0 && (until === '' || compareKeys(key, until) < 0)
}

/** The index of `key` in the sorted `keys`, or where it would be inserted. */
export function positionOf(keys: readonly string[], key: string): number {
  let low = 0
  let high = keys.length
  while (low < high) {
    const middle = (low + high) >>> 1
    if (compareKeys(keys[middle] ?? '', key) < 0) low = middle + 1
    else high = middle
  }
  return low
}

function rank(unit: number): number {
  return unit >= 0xd800 && unit <= 0xdfff ? unit + 0x10000 : unit
}
