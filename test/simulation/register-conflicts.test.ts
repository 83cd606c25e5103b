import { afterEach, beforeEach, expect, test } from 'vitest'
import type { Troupe } from '../../src/api/runtime/troupe.ts'
import type { NodeId } from '../../src/base/identity.ts'
import { crdt, defineMap } from '../../src/entry/index.ts'
import { Computer } from '../../src/testing/simulation/world/computer.ts'
import type { Client } from '../../src/tool/cli/line/command.ts'
import { FakeTerminal } from '../unit/tool/cli/fake-terminal.ts'
import { TestApi } from '../unit/tool/server/api.ts'
import { Scene } from './scene.ts'

const post = crdt.object({
  title: crdt.register<string>(),
  likes: crdt.counter(),
  notes: crdt.map(crdt.register<string>()),
})
const posts = defineMap('posts', { consistency: 'eventual', merge: post })
/** A name with each character that paths have to escape. */
const NAME = 'a/~1%0\0'
const NOTE = '/notes/a~1~01%0\0'

let scene: Scene
let troupe: Troupe

/** Both sides of a partition set the title and a note of one post, and add a like. */
beforeEach(async () => {
  scene = await Scene.begin()
  const writers = ['n1', 'n3'].map((node) => ({ node, ...scene.application([node as NodeId]) }))
  scene.split(['n3'])
  for (const { node, troupe } of writers) {
    const written = troupe.map(posts).change('post', ({ title, likes, notes }) => {
      title.set(`title-of-${node}`)
      notes.get(NAME).set(`note-of-${node}`)
      likes.add(1)
    })
    await scene.settled(written)
  }
  scene.split(['n3'], false)
  await scene.pass(10_000)
  troupe = scene.application(['n2' as NodeId]).troupe
})

afterEach(() => scene.close())

async function expectSettled(): Promise<void> {
  await scene.pass(100)
  const map = scene.application(['n1' as NodeId]).troupe.map(posts)
  const found = await scene.settled(map.get('post'))
  expect(found?.value).toEqual({ title: 'News', likes: 2, notes: new Map([[NAME, 'both']]) })
  expect(await scene.settled(map.conflicts()[Symbol.asyncIterator]().next())).toMatchObject({ done: true })
}

test('the command line names each register of a `crdt` value that has a conflict, and settles one at a time', async () => {
  const terminal = new FakeTerminal()
  terminal.replaced = { map: ((definition: never) => troupe.map(definition)) as Client['map'] }
  const run = (line: string): Promise<number> => scene.settled(terminal.run(line))
  expect([await run('map scan posts --kind eventual'), terminal.out]).toEqual([0, ['post\t(crdt value)']])
  expect(await run('conflicts posts --json')).toBe(0)
  const { values } = JSON.parse(terminal.out[0] ?? '') as { values: { path: string; value: string }[] }
  expect(values.map(({ path, value }) => `${value} ${path}`).sort()).toEqual([
    `note-of-n1 ${NOTE}`,
    `note-of-n3 ${NOTE}`,
    'title-of-n1 /title',
    'title-of-n3 /title',
  ])
  await run('conflicts posts')
  expect(terminal.out.join('\n')).toMatch(/\ttitle-of-n3\t\/title$/m)
  for (const flags of ['', ' --path /likes']) {
    expect(await run(`settle posts post News${flags}`)).toBe(2)
    expect(terminal.errors.join()).toContain('choose one that the list of conflicts shows')
  }
  expect(await run('settle posts post News --path /title')).toBe(0)
  expect(terminal.out).toEqual(['replaced 2 values'])
  expect(await run('settle posts post both')).toBe(0)
  await expectSettled()
})

test('the HTTP API settles the conflicts of registers within a `crdt` value', async () => {
  const computer = new Computer(scene.cluster.queue, 'server')
  const driver = scene.cluster.connect(computer, ['n2' as NodeId])
  const api = await scene.settled(TestApi.open(computer, { driver }))
  const listed = await scene.settled(api.get('GET /api/entries', '?map=posts&kind=eventual&payloads=true'))
  expect(listed.items).toEqual([{ key: 'post', revision: '0' }])
  const { items } = await scene.settled(api.get('GET /api/conflicts', '?map=posts&payloads=true'))
  expect(JSON.stringify(await scene.settled(api.get('GET /api/conflicts', '?map=posts')))).not.toContain('notes')
  expect(new Set(items[0]?.values.map(({ path }) => path))).toEqual(new Set(['/title', NOTE]))
  const settle = (path: string, body: string, more = {}) =>
    scene.settled(
      api.ask(`PUT /api/conflict?${new URLSearchParams({ map: 'posts', key: 'post', path, ...more })}`, { body }),
    )
  const refused = await settle('/likes', '7')
  expect([refused.status, JSON.stringify(refused.body).includes('notes')]).toEqual([400, false])
  const seen = { context: items[0]?.context }
  expect(await settle('/title', '"News"', seen)).toMatchObject({ status: 200, body: { changed: 2 } })
  expect(await settle(NOTE, '"outdated"', seen)).toMatchObject({ status: 409 })
  expect(await settle(NOTE, '"both"', { map: 'posts@home' })).toMatchObject({ status: 400 })
  expect(await settle(NOTE, '"both"')).toMatchObject({ status: 200, body: { changed: 2 } })
  expect(await settle('/title', '"Later"')).toMatchObject({ status: 404 })
  await expectSettled()
})
