/** Collects the items of a stream, like `Array.fromAsync`, which Node 20 lacks. */
export async function gather<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const gathered: Item[] = []
  for await (const item of items) gathered.push(item)
  return gathered
}
