/** Represents values that cannot be decoded or do not fit their schema. */

/**
 * Gives the item a property `value`, or another one, that throws `error` when it is read, so that one bad value does not
 * end a loop over many.
 */
export function unreadable<Item extends object>(
  item: Item,
  error: unknown,
  name = 'value',
): Item & { readonly value: never } {
  const value = {
    enumerable: true,
    get: (): never => {
      throw error
    },
  }
  return Object.defineProperty(item, name, value) as Item & { readonly value: never }
}
