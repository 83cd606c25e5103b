/** Checks the cases in which a read or a commit must not save its round trip (decisions 126 and 127). */

import { expect, onTestFinished, test, vi } from 'vitest'
import type { NodeId } from '../../src/base/identity.ts'
import { defineMap, defineQueue, type Transaction, type Troupe } from '../../src/entry/index.ts'
import { Link } from '../../src/native/client/route/link.ts'
import { OPERATION } from '../../src/native/format/wire/request.ts'
import { Scene, type SceneOptions } from './scene.ts'

const accounts = defineMap<number>('accounts')
const KEYS = ['a', 'b', 'c', 'd']

async function begin(options: SceneOptions = {}): Promise<Scene> {
  const scene = await Scene.begin({ shards: 4, ...options })
  onTestFinished(() => scene.close())
  await scene.pass(8000)
  return scene
}

/** Notes the operations that programs send from now on. */
function noteOperations(): () => number[] {
  const send = vi.spyOn(Link.prototype, 'send')
  onTestFinished(() => send.mockRestore())
  return () => send.mock.calls.map(([{ verb }]) => verb.operation)
}

const addToAll = (troupe: Troupe) =>
  troupe.transaction(async (t) => {
    const values = await Promise.all(KEYS.map((key) => t.get(accounts, key)))
    for (const [at, key] of KEYS.entries()) t.set(accounts, key, (values[at] ?? 0) + 1)
  })

const readAll = (troupe: Troupe) => troupe.transaction((t) => Promise.all(KEYS.map((key) => t.get(accounts, key))))

test('one follower is no witness for a leader of five voters', async () => {
  const scene = await begin({ nodes: 5, seed: 19, shards: 1 })
  const [beside] = scene.followers as [NodeId]
  const minority = scene.application([beside]).troupe.map(accounts)
  await scene.settled(minority.set('a', 1))
  await scene.pass(1000)
  scene.split([scene.leader, beside])
  // Any lease has ended, and the leader has not stepped down yet.
  await scene.pass(600)
  const read = minority.get('a', { timeout: 200 })
  await expect(scene.settled(read)).rejects.toMatchObject({ code: expect.stringMatching(/TIMEOUT|NO_QUORUM/) })
})

test.each(['leader', 'follower'])('a transaction on the %s sees no half of another one', async (side) => {
  const scene = await begin({ delayMs: 5 })
  const reader = scene.application([side === 'leader' ? scene.leader : (scene.followers[0] as NodeId)]).troupe
  const writer = scene.application([scene.followers[1] as NodeId]).troupe
  let isOver = false
  const write = async (): Promise<void> => {
    for (let round = 0; round < 20; round++) await addToAll(writer)
    isOver = true
  }
  const seen = new Set<string>()
  const read = async (): Promise<void> => {
    while (!isOver) seen.add([...new Set(await readAll(reader))].join())
  }
  await scene.settled(Promise.all([write(), read()]))
  expect([...seen].filter((values) => values.includes(','))).toEqual([])
  expect(seen.size).toBeGreaterThan(5)
})

test('a commit whose answer is lost takes effect once, and leaves no intent behind', async () => {
  const scene = await begin({ delayMs: 20 })
  const follower = scene.followers[0] as NodeId
  const { troupe } = scene.application([follower])
  const setAll = (value: number) =>
    troupe.transaction((t) => {
      for (const key of KEYS) t.set(accounts, key, value)
    })
  await scene.settled(setAll(0))
  const sent = noteOperations()
  for (let cutAfterMs = 10; cutAfterMs < 130; cutAfterMs += 10) {
    const commit = setAll(cutAfterMs)
    await scene.pass(cutAfterMs)
    scene.cluster.clients.closeTo(follower)
    await scene.settled(commit)
    const began = scene.now
    expect(await scene.settled(readAll(troupe))).toEqual(KEYS.map(() => cutAfterMs))
    expect(scene.now - began).toBeLessThan(1000)
  }
  expect(sent()).toContain(OPERATION.commit)
})

test.each(['aborts', 'ends after a conflict'])(
  'the keys of a commit are free at once if its program %s',
  async (how) => {
    const scene = await begin({ delayMs: 20 })
    const { troupe } = scene.application([scene.leader])
    for (const changed of KEYS) {
      const program = scene.application([scene.followers[0] as NodeId])
      const end = new AbortController()
      let hasRun = false
      const use = async (t: Transaction): Promise<void> => {
        await Promise.all(KEYS.map((key) => t.get(accounts, key)))
        if (how !== 'aborts') await troupe.map(accounts).set(changed, 7)
        for (const key of KEYS) t.set(accounts, key, 1)
        hasRun = true
      }
      program.troupe.transaction(use, { signal: end.signal }).catch(() => {})
      await scene.until(scene.now + 5000, () => hasRun)
      await scene.pass(15)
      if (how === 'aborts') end.abort()
      else scene.cluster.abandon(program.computer)
      await scene.pass(300)
      const began = scene.now
      await scene.settled(readAll(troupe))
      expect(scene.now - began).toBeLessThan(500)
    }
  },
)

test('programs on both followers lose no update of the same keys', async () => {
  const scene = await begin({ delayMs: 5 })
  const programs = scene.followers.map((node) => scene.application([node]).troupe)
  const add = async (troupe: Troupe): Promise<void> => {
    for (let round = 0; round < 10; round++) await addToAll(troupe)
  }
  await scene.settled(Promise.all(programs.map(add)))
  expect(await scene.settled(readAll(programs[0] as Troupe))).toEqual([20, 20, 20, 20])
})

test.each([0, 900, 5000])('`request` gets a result of %i characters', async (length) => {
  const scene = await begin({ shards: 1 })
  const queue = scene.application().troupe.queue(defineQueue<number, string>('texts'))
  queue.work(({ value }, { result }) => result('x'.repeat(value)))
  expect(await scene.settled(queue.request(length))).toHaveLength(length)
})
