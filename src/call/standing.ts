/** Starts a watch and waits until no later change can be missed. */

export interface Standing<Item> {
  readonly changes: AsyncIterator<Item>
  /** The result of the first call of `next`, which `standing` has already made. */
  readonly first: Promise<IteratorResult<Item>>
}

/**
 * Starts a watch, and resolves when it calls `onStanding` or ends before that. Rejects if the watch fails before it stands.
 * A later failure is that of `first`, even if it comes in the same turn.
 */
export async function standing<Item>(begin: (onStanding: () => void) => AsyncIterable<Item>): Promise<Standing<Item>> {
  let hasStood = false
  let stands = (): void => {}
  const standing = new Promise<void>((resolve) => {
    stands = () => {
      hasStood = true
      resolve()
    }
  })
  const changes = begin(stands)[Symbol.asyncIterator]()
  const first = changes.next()
  await Promise.race([standing, first]).catch((error: unknown) => {
    if (!hasStood) throw error
  })
  return { changes, first }
}
