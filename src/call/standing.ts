/** Starts a watch and waits until no later change can be missed. */

export interface Standing<Item> {
  readonly changes: AsyncIterator<Item>
  /** The result of the first call of `next`, which `standing` has already made. */
  readonly first: Promise<IteratorResult<Item>>
}

/** Starts a watch, and resolves when it calls `onStanding` or ends before that. Rejects as the watch does. */
export async function standing<Item>(begin: (onStanding: () => void) => AsyncIterable<Item>): Promise<Standing<Item>> {
  let stands = (): void => {}
  const standing = new Promise<void>((resolve) => {
    stands = resolve
  })
  const changes = begin(stands)[Symbol.asyncIterator]()
  const first = changes.next()
  await Promise.race([standing, first])
  first.catch(() => {})
  return { changes, first }
}
