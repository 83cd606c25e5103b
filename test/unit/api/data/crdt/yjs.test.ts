import { beforeEach, expect, test } from 'vitest'
import * as Y from 'yjs'
import {
  type CrdtMap,
  crdt,
  defineMap,
  memoryDriver,
  open,
  type Troupe,
  type YjsDraft,
} from '../../../../../src/entry/index.ts'

let troupe: Troupe
let pages: CrdtMap<Y.Doc, YjsDraft<Y.Doc>>

beforeEach(async () => {
  troupe = await open({ driver: memoryDriver() })
  pages = troupe.map(defineMap('pages', { consistency: 'eventual', merge: crdt.yjs(Y) }))
  return () => troupe.close()
})

async function read(): Promise<Y.Doc> {
  return (await pages.get('home'))?.value ?? new Y.Doc()
}

async function text(): Promise<string> {
  return (await read()).getText().toJSON()
}

function save(doc: Y.Doc): Promise<unknown> {
  return pages.change('home', (page) => page.save(doc))
}

async function countParts(): Promise<number | undefined> {
  const parts = troupe.map(defineMap('pages', { consistency: 'eventual', merge: crdt.map(crdt.register()) }))
  return (await parts.get('home'))?.value.size
}

function documentWith(content: string): Y.Doc {
  const doc = new Y.Doc()
  doc.getText().insert(0, content)
  return doc
}

test('two writers that have read the same document of Yjs both keep their edits', async () => {
  await save(documentWith('big world'))
  const [ann, bob] = [await read(), await read()]
  ann.getText().delete(0, 4)
  bob.getText().insert(9, '!')
  await Promise.all([save(ann), save(bob)])
  expect(await text()).toBe('world!')
})

test('updates of Yjs may come twice and in any order, and saving joins them, even before their base has come', async () => {
  const doc = new Y.Doc()
  const updates: Uint8Array[] = []
  doc.on('update', (update: Uint8Array) => updates.unshift(update))
  for (const letter of 'cba') doc.getText().insert(0, letter)
  doc.getText().delete(1, 1)
  const base = updates.pop() ?? new Uint8Array()
  for (const update of [...updates, ...updates]) await pages.change('home', (page) => page.apply(Buffer.from(update)))
  expect([await text(), await countParts()]).toEqual(['', 3])
  await save(await read())
  await pages.change('home', (page) => page.apply(base))
  expect([await text(), await countParts()]).toEqual(['ac', 2])
})

test('each save of a document of Yjs replaces the one before, also after failed ones', async () => {
  const doc = new Y.Doc()
  for (let edit = 0; edit <= 9; edit++) {
    doc.getText().insert(edit, `${edit}`)
    const aborted = pages.change('home', (page) => {
      page.save(doc)
      throw new Error('given up')
    })
    await expect(aborted).rejects.toThrow('given up')
    if (edit % 8 === 0) await save(doc)
  }
  await save(doc)
  expect([await text(), await countParts()]).toEqual(['0123456789', 1])
})

test('a document of Yjs that is saved in another field stays in its own', async () => {
  const type = crdt.yjs(Y)
  const merge = crdt.object({ draft: type, published: type, likes: crdt.counter() })
  const posts = troupe.map(defineMap('posts', { consistency: 'eventual', merge }))
  await posts.change('post', ({ draft, likes }) => {
    draft.save(documentWith('news'))
    likes.add()
  })
  const before = (await posts.get('post'))?.value.draft ?? new Y.Doc()
  await posts.change('post', ({ published }) => published.save(before))
  const { draft, published, likes } = (await posts.get('post'))?.value ?? {}
  expect([draft?.getText().toJSON(), published?.getText().toJSON(), likes]).toEqual(['news', 'news', 1])
})

test.for([
  ['a text', 'hello'],
  ['no bytes', new Uint8Array()],
  ['a cut update', Y.encodeStateAsUpdate(documentWith('hello')).slice(0, -3)],
  ['an update in the second format', Y.encodeStateAsUpdateV2(documentWith('hello'))],
] as const)('a document of Yjs refuses %s, and stays as it is', async ([, update]) => {
  const applied = pages.change('home', (page) => page.apply(update as Uint8Array))
  await expect(applied).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  expect(await pages.get('home')).toBeUndefined()
})

test('`crdt.yjs` refuses a wrong module, a wrong document, and a value of another type', async () => {
  expect(() => crdt.yjs(undefined as never)).toThrow("import * as Y from 'yjs'")
  await expect(save({} as Y.Doc)).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' })
  await troupe
    .map(defineMap('pages', { consistency: 'eventual', merge: crdt.counter() }))
    .change('home', (count) => count.add())
  await expect(read()).rejects.toMatchObject({ code: 'CONFLICT' })
})

test('an update with any one wrong bit is refused, or leaves its document readable', { tags: 'long' }, async () => {
  const doc = new Y.Doc()
  doc.clientID = 1
  doc.getText().insert(0, 'hello')
  const [base, state] = [Y.encodeStateAsUpdate(doc), Y.encodeStateVector(doc)]
  doc.getText().insert(2, 'XY')
  doc.getText().delete(0, 1)
  doc.getMap('map').set('list', Y.Array.from([1, 2]))
  const update = Y.encodeStateAsUpdate(doc, state)
  for (let bit = 0; bit < 8 * update.length; bit++) {
    const damaged = update.map((byte, at) => (at === bit >> 3 ? byte ^ (1 << (bit % 8)) : byte))
    await pages.change(`${bit}`, (page) => page.apply(base))
    await Promise.allSettled([pages.change(`${bit}`, (page) => page.apply(damaged))])
    expect((await pages.get(`${bit}`))?.value).toBeInstanceOf(Y.Doc)
  }
})

test('a reader that expects whole values, as an export does, gets an error instead of the newest part', async () => {
  await save(documentWith('hello'))
  for (const merge of ['last-writer-wins', 'keep-both'] as const) {
    const whole = troupe.map(defineMap('pages', { consistency: 'eventual', merge: merge as 'keep-both' }))
    await expect(whole.get('home')).rejects.toMatchObject({ code: 'CONFLICT' })
  }
})
