import { beforeEach, describe, expect, test } from 'vitest'
import { z } from 'zod'
import { crdt, defineMap, memoryDriver, open, type Troupe } from '../../../../../src/entry/index.ts'

let troupe: Troupe

beforeEach(async () => {
  troupe = await open({ driver: memoryDriver() })
  return () => troupe.close()
})

async function all<Item>(items: AsyncIterable<Item>): Promise<Item[]> {
  const found: Item[] = []
  for await (const item of items) found.push(item)
  return found
}

describe('an eventually consistent map', () => {
  test('an eventually consistent map returns the value that was written last, and none after a deletion', async () => {
    const map = troupe.map(defineMap<string>('online', { consistency: 'eventual', merge: 'last-writer-wins' }))
    expect(await map.get('ann')).toBeUndefined()
    await map.set('ann', 'here')
    await map.set('ann', 'away')
    await map.set('bob', 'here')
    expect((await map.get('ann'))?.value).toBe('away')
    expect(await all(map.scan())).toEqual([
      { key: 'ann', value: 'away' },
      { key: 'bob', value: 'here' },
    ])
    expect([(await map.delete('ann')).existed, (await map.delete('ann')).existed]).toEqual([true, false])
    expect(await map.get('ann')).toBeUndefined()
    expect(await all(map.scan({ prefix: 'b' }))).toEqual([{ key: 'bob', value: 'here' }])
    expect(await all(map.conflicts())).toEqual([])
  })

  test('an eventually consistent map checks values by its schema', async () => {
    const schema = z.object({ age: z.number().default(1) })
    const map = troupe.map(defineMap('users', { consistency: 'eventual', merge: 'last-writer-wins', schema }))
    await map.set('ann', {})
    expect((await map.get('ann'))?.value).toEqual({ age: 1 })
    await expect(map.set('ann', { age: 'old' as never })).rejects.toMatchObject({ code: 'VALIDATION' })
  })

  test('a map with `keep-both` returns all conflicting values until a writer that has read them replaces them', async () => {
    const map = troupe.map(defineMap<string>('notes', { consistency: 'eventual', merge: 'keep-both' }))
    await map.set('a', 'one')
    await map.set('a', 'two')
    const both = await map.get('a')
    expect(both?.values.toSorted()).toEqual(['one', 'two'])
    expect((await all(map.conflicts())).map(({ key, values }) => [key, values.length])).toEqual([['a', 2]])
    await map.set('a', 'three')
    await map.set('a', 'both', { context: both?.context ?? '' })
    expect((await map.get('a'))?.values.toSorted()).toEqual(['both', 'three'])
    await map.delete('a')
    expect(await map.get('a')).toBeUndefined()
  })

  test('a map with `keep-both` refuses more than 32 conflicting values of a key, and the error names the remedy', async () => {
    const map = troupe.map(defineMap<number>('notes', { consistency: 'eventual', merge: 'keep-both' }))
    for (let value = 0; value < 32; value++) await map.set('a', value)
    await expect(map.set('a', 32)).rejects.toThrow('pass their `context` to the write that replaces them')
    await map.set('b', 1)
    const [conflict] = await all(map.conflicts())
    await map.set('a', 33, { context: conflict?.context ?? '' })
    expect((await map.get('a'))?.values).toEqual([33])
  })

  test('an eventually consistent map refuses a malformed `context` or `token`, and the `context` of another key', async () => {
    const map = troupe.map(defineMap<number>('notes', { consistency: 'eventual', merge: 'keep-both' }))
    await map.set('a', 1)
    const { context = '' } = (await map.get('a')) ?? {}
    await expect(map.set('b', 2, { context })).rejects.toThrow(
      "`context` must be the `context` of a read or conflict of 'b'",
    )
    await expect(map.get('a', { after: 'yesterday!' })).rejects.toThrow(
      '`after` must be the `token` of an earlier call',
    )
    expect((await map.get('a'))?.values).toEqual([1])
  })

  test('an eventually consistent map with a merge function returns one value, and names the function in the error if it throws or is not pure', async () => {
    const options = { consistency: 'eventual', merge: 'keep-both' } as const
    const raw = troupe.map(defineMap<number>('numbers', options))
    const mapWith = (merge: (values: readonly number[]) => number) =>
      troupe.map(defineMap<number>('numbers', { consistency: 'eventual', merge }))
    await raw.set('a', 1)
    await raw.set('a', 2)
    await raw.set('b', 3)
    expect((await mapWith((values) => Math.max(...values)).get('a'))?.value).toBe(2)
    const thrower = mapWith(() => {
      throw new Error('no idea')
    })
    await expect(thrower.get('a')).rejects.toThrow(
      "the merge function of map 'numbers' has thrown an error for the key 'a'",
    )
    expect((await thrower.get('b'))?.value).toBe(3)
    let calls = 0
    await expect(mapWith(() => calls++).get('a')).rejects.toThrow('has returned two results for the same values')
    const entries = await all(thrower.scan())
    expect(entries.map(({ key }) => key)).toEqual(['a', 'b'])
    expect(() => entries[0]?.value).toThrow('has thrown an error')
  })

  test('an eventually consistent map merges changes of counters, flags, sets, registers and maps within a value', async () => {
    const type = crdt.object({
      title: crdt.register<string>(),
      likes: crdt.counter(),
      isOpen: crdt.flag(),
      tags: crdt.set<string | number>(),
      votes: crdt.map(crdt.counter()),
    })
    const posts = troupe.map(defineMap('posts', { consistency: 'eventual', merge: type }))
    await posts.change('p', (post) => {
      post.title.set('Hello')
      post.likes.add()
      post.likes.add(4)
      post.isOpen.enable()
      post.tags.add('1', 1, 'a\0b%')
      post.votes.get('ann').add(2)
      post.votes.get('bob').add(-1)
    })
    await posts.change('p', (post) => {
      post.tags.delete('1')
      post.votes.delete('bob')
    })
    expect((await posts.get('p'))?.value).toEqual({
      title: 'Hello',
      likes: 5,
      isOpen: true,
      tags: new Set([1, 'a\0b%']),
      votes: new Map([['ann', 2]]),
    })
    await posts.delete('p')
    expect(await posts.get('p')).toBeUndefined()
  })

  test('an eventually consistent map refuses numbers that a counter cannot hold, and elements that a set cannot hold', async () => {
    const visits = troupe.map(defineMap('visits', { consistency: 'eventual', merge: crdt.counter() }))
    const sets = troupe.map(defineMap('sets', { consistency: 'eventual', merge: crdt.set<never>() }))
    for (const by of [0.1, 1e308, 2 ** 53, 1n as never, Number.NaN]) {
      await expect(visits.change('a', (count) => count.add(by))).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
    }
    await visits.change('a', (count) => count.add(2 ** 47))
    await expect(visits.change('a', (count) => count.add(1))).rejects.toMatchObject({ code: 'TOO_LARGE' })
    expect((await visits.get('a'))?.value).toBe(2 ** 47)
    for (const element of [{}, null, Number.NaN]) {
      await expect(sets.change('a', (set) => set.add(element as never))).rejects.toThrow('the element of a set must be')
    }
  })

  test('a write or deletion also replaces the values that a key got under an earlier definition of its map', async () => {
    const [both, newest, merged] = [
      troupe.map(defineMap<number>('numbers', { consistency: 'eventual', merge: 'keep-both' })),
      troupe.map(defineMap<number>('numbers', { consistency: 'eventual', merge: 'last-writer-wins' })),
      troupe.map(defineMap<number>('numbers', { consistency: 'eventual', merge: (all) => Math.max(...all) })),
    ] as const
    await both.set('a', 1)
    await newest.delete('a')
    expect([await newest.get('a'), await both.get('a')]).toEqual([undefined, undefined])
    await newest.set('b', 9)
    await merged.set('b', 2)
    expect((await merged.get('b'))?.value).toBe(2)
  })

  test('a map refuses to replace a value of another type of mergeable data, and the error names the cause', async () => {
    const votes = troupe.map(defineMap('votes', { consistency: 'eventual', merge: crdt.map(crdt.counter()) }))
    const texts = troupe.map(defineMap<string>('votes', { consistency: 'eventual', merge: 'last-writer-wins' }))
    await votes.change('a', (names) => names.get('ann').add(2))
    const refused = { code: 'CONFLICT', message: expect.stringContaining('was defined with another `merge`') }
    await expect(texts.set('a', 'text')).rejects.toMatchObject(refused)
    await expect(texts.get('a')).rejects.toMatchObject(refused)
    expect((await votes.get('a'))?.value.get('ann')).toBe(2)
    await texts.delete('a')
    await texts.set('a', 'text')
    expect((await texts.get('a'))?.value).toBe('text')
  })

  test('in an eventually consistent map, a write with the context of an older value leaves the newer value as a conflict', async () => {
    const map = troupe.map(defineMap<string>('online', { consistency: 'eventual', merge: 'last-writer-wins' }))
    await map.set('a', 'read')
    const { context = '' } = (await map.get('a')) ?? {}
    await map.set('a', 'unread')
    await map.set('a', 'last', { context })
    expect((await map.get('a'))?.value).toBe('last')
    const [conflict] = await all(map.conflicts())
    expect(conflict?.values.map(({ value }) => value)).toEqual(['last', 'unread'])
  })

  test('mergeable maps and sets within a value refuse names and elements that are no well-formed text', async () => {
    const votes = troupe.map(defineMap('votes', { consistency: 'eventual', merge: crdt.map(crdt.flag()) }))
    const sets = troupe.map(defineMap('sets', { consistency: 'eventual', merge: crdt.set<string>() }))
    for (const name of ['\ud800', 5 as never, undefined as never]) {
      await expect(votes.change('a', (names) => names.get(name).enable())).rejects.toThrow('a name in a map must be')
    }
    await expect(sets.change('a', (set) => set.add('\ud800'))).rejects.toThrow('the element of a set must be')
  })
})

describe('a map whose writers disagree', () => {
  const mapWith = (merge: unknown) =>
    troupe.map(defineMap<unknown>('map', { consistency: 'eventual', merge: merge as 'last-writer-wins' }))
  const type = crdt.object({ tags: crdt.set<string>(), likes: crdt.counter() })

  test('with last-writer-wins, a deletion with a context keeps a newer value, and uncovers no older one', async () => {
    const map = mapWith('last-writer-wins')
    const read = async (): Promise<{ context: string }> => ({ context: (await map.get('a'))?.context ?? '' })
    await map.set('a', 'read')
    const old = await read()
    await map.set('a', 'unread')
    expect((await map.delete('a', old)).existed).toBe(false)
    expect((await map.get('a'))?.value).toBe('unread')
    await map.set('a', 'winner', old)
    expect((await map.delete('a', await read())).existed).toBe(true)
    expect(await map.get('a')).toBeUndefined()
    const absent = await map.get('b', { receipt: true })
    await map.set('b', 'unread')
    await map.delete('b', { context: absent.context })
    expect((await map.get('b'))?.value).toBe('unread')
  })

  test('a deletion with a context keeps newer parts of a `crdt` value, and is refused if a counter has changed', async () => {
    const map = troupe.map(defineMap('map', { consistency: 'eventual', merge: type }))
    const read = async (): Promise<{ context: string }> => ({ context: (await map.get('a'))?.context ?? '' })
    await map.change('a', ({ tags }) => tags.add('read'))
    await map.change('a', ({ likes }) => likes.add(1))
    const old = await read()
    await map.change('a', ({ likes }) => likes.add(1))
    await expect(map.delete('a', old)).rejects.toMatchObject({ code: 'CONFLICT' })
    const fresh = await read()
    await map.change('a', ({ tags }) => tags.add('unread'))
    await map.delete('a', fresh)
    expect((await map.get('a'))?.value).toEqual({ tags: new Set(['unread']), likes: 0 })
  })

  test('a program of version 0.2.0, whose context names a counter by its first change, deletes the counter', async () => {
    const map = troupe.map(defineMap('map', { consistency: 'eventual', merge: crdt.counter() }))
    const { token: first } = await map.change('a', (counter) => counter.add(1))
    await map.change('a', (counter) => counter.add(1))
    const [place] = (await map.get('a'))?.context.split(':') ?? []
    expect((await map.delete('a', { context: `${place}:${first}` })).existed).toBe(true)
    expect(await map.get('a')).toBeUndefined()
  })

  test.each(['keep-both', 'last-writer-wins'])('no deleted loser returns after a write with %s', async (merge) => {
    const [newest, both] = [mapWith('last-writer-wins'), mapWith('keep-both')]
    await newest.set('a', 'first')
    const { context = '' } = (await newest.get('a')) ?? {}
    for (const value of ['loser', 'winner']) await newest.set('a', value, { context })
    await newest.delete('a')
    await mapWith(merge).set('a', 'new')
    expect(await both.get('a')).toMatchObject({ values: ['new'] })
  })

  test('last-writer-wins returns the newest value, also if a writer with keep-both has added it', async () => {
    await mapWith('last-writer-wins').set('a', 'old')
    await mapWith('keep-both').set('a', 'new')
    expect((await mapWith('last-writer-wins').get('a'))?.value).toBe('new')
  })

  test('no type of `crdt` makes a value up from that of another type', async () => {
    await mapWith('last-writer-wins').set('plain', false)
    await troupe
      .map(defineMap('map', { consistency: 'eventual', merge: type }))
      .change('object', ({ likes }) => likes.add())
    const others = [crdt.counter(), crdt.flag(), crdt.set(), crdt.map(crdt.flag()), crdt.object({ likes: crdt.flag() })]
    for (const other of others)
      for (const key of ['plain', 'object'])
        await expect(mapWith(other).get(key)).rejects.toMatchObject({ code: 'CONFLICT', details: { key } })
    expect((await mapWith(crdt.register()).get('plain'))?.value).toBe(false)
  })
})

describe.each([
  {},
  { consensus: 'paxos' },
  { consistency: 'eventual', merge: 'last-writer-wins' },
  { consistency: 'eventual', merge: 'keep-both' },
])('a map with %j', (options: object) => {
  test.each([
    ['no schema', undefined],
    ['an asynchronous schema', z.string().refine(async () => true)],
  ])('a deletion does not overtake an earlier write with %s', async (_, schema) => {
    const map = troupe.map(defineMap('map', { ...options, schema } as object))
    await Promise.all([map.set('a', 'value'), map.delete('a')])
    expect(await map.get('a')).toBeUndefined()
  })
})
