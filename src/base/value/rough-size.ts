/** Tells roughly how much memory a value holds, at a fraction of the cost of encoding it. */

const [PART_BYTES, OBJECT_BYTES] = [8, 32]
/** Only beyond this size does the walk look out for cycles and shared parts, which is slow. */
const SMALL_BYTES = 64 * 1024

/** Counts enumerable properties and the items of collections, up to `most` bytes. Throws what a getter throws. */
export function roughSize(value: object, most: number): number {
  const small = Math.min(most, SMALL_BYTES)
  const bytes = walk(value, small, undefined)
  return bytes < small ? bytes : walk(value, most, new Set([value]))
}

function walk(value: object, most: number, seen: Set<object> | undefined): number {
  const objects = [value]
  let bytes = 0
  const add = (part: unknown): void => {
    bytes += typeof part === 'string' ? PART_BYTES + part.length : PART_BYTES
    if (typeof part !== 'object' || part === null || seen?.has(part) === true) return
    seen?.add(part)
    objects.push(part)
  }
  for (const object of objects) {
    bytes += OBJECT_BYTES
    if (ArrayBuffer.isView(object) || object instanceof ArrayBuffer) bytes += object.byteLength
    else if (Array.isArray(object) || object instanceof Set || object instanceof Map)
      for (const part of object) add(part)
    else for (const key in object) add((object as Record<string, unknown>)[key])
    if (bytes >= most) return most
  }
  return bytes
}
