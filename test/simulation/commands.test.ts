/** Runs `troupe top`, `where` and `plan` on a simulated cluster, so that they show what its nodes have counted. */

import { afterEach, expect, test, vi } from 'vitest'
import { defineMap, type MapDefinition, type Troupe } from '../../src/entry/index.ts'
import { elapsed, size } from '../../src/tool/cli/terminal/text.ts'
import { FakeTerminal } from '../unit/tool/cli/fake-terminal.ts'
import { Scene, type SceneOptions } from './scene.ts'

const KIB = 1024
const KEYS = ['acme/1', 'bolt/1', 'core/1', 'dash/1', 'echo/1', 'flux/1']
let scene: Scene
let troupe: Troupe

afterEach(() => scene.close())

async function begin(options: SceneOptions): Promise<void> {
  scene = await Scene.begin(options)
  troupe = scene.application().troupe
}

/** Runs a command. Returns its output or its first page, with single blanks between the columns. */
async function printed(line: string): Promise<readonly string[]> {
  const terminal = new FakeTerminal()
  terminal.replaced = {
    maps: (options) => troupe.cluster.maps(options),
    status: (options) => troupe.cluster.status(options),
    nodes: (options) => troupe.cluster.nodes(options),
    moves: (options) => troupe.cluster.moves(options),
  }
  const draw = (page: readonly string[]): void => {
    terminal.out.push(...page)
    terminal.interrupt()
  }
  terminal.screen = { open: () => {}, draw, close: () => {} }
  // `troupe top` divides by the time between two looks. Real time would make its rates depend on the machine.
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => scene.now)
  const code = await scene.settled(terminal.run(line)).finally(() => clock.mockRestore())
  expect({ code, errors: terminal.errors }).toEqual({ code: 0, errors: [] })
  return terminal.out.flatMap((text) => text.split('\n')).map((text) => text.replaceAll(/ +/g, ' '))
}

/** The first cell of the table whose head begins with this text. */
function firstOf(page: readonly string[], head: string): string | undefined {
  const at = page.findIndex((line) => line.startsWith(head))
  return at < 0 ? undefined : page[at + 1]?.split(' ')[0]
}

/** Writes one key after the other until the scene ends. */
function keepWriting(definition: MapDefinition<number>, everyMs: number, keyOf: () => string): void {
  const { troupe: writer, computer } = scene.application()
  const map = writer.map(definition)
  const write = (): void => {
    map.set(keyOf(), 1).catch(() => {})
    computer.at(computer.now() + everyMs, write)
  }
  write()
}

/** Defines a map, and gives it several shards. */
async function divided(sharding: 'hash' | 'hash-range' | 'range' | 'directory'): Promise<MapDefinition<number>> {
  const carts = defineMap<number>('carts', { sharding })
  await scene.settled(troupe.map(carts).set('acme/1', 0))
  if (sharding === 'hash-range') await scene.settled(troupe.cluster.resize(carts, 4))
  if (sharding === 'range') for (const key of ['bolt/', 'dash/']) await scene.settled(troupe.cluster.split(carts, key))
  if (sharding === 'directory') await scene.settled(troupe.cluster.placeTenant('core', { on: 'n5' }))
  return carts
}

test.each(['hash', 'hash-range'] as const)(
  'a key that becomes hot is first in `troupe top` within 10 s, and so is its shard: %s',
  async (sharding) => {
    await begin({ shards: 4 })
    const carts = await divided(sharding)
    const map = troupe.map(carts)
    const writes = await scene.settled(Promise.all(KEYS.map((key) => map.set(key, 1))))
    const shards = writes.map(({ receipt }) => String(receipt.shard))
    const hot = shards.findIndex((shard) => shard !== shards[0])
    const busiest = async (): Promise<readonly unknown[]> => {
      const page = await printed('top')
      return [firstOf(page, 'KEY OF'), firstOf(page, 'SHARD LEADER')]
    }
    keepWriting(carts, 10, () => `other/${scene.random.below(1000)}`)
    keepWriting(carts, 10, () => KEYS[0] ?? '')
    await scene.pass(100)
    expect(await busiest()).toEqual([`"${KEYS[0]}"`, shards[0]])
    const planted = scene.now
    keepWriting(carts, 4, () => KEYS[hot] ?? '')
    await scene.pass(100)
    expect(await busiest()).toEqual([`"${KEYS[hot]}"`, shards[hot]])
    expect(scene.now - planted).toBeLessThan(10_000)
  },
)

test.each(['reads', 'writes'])('`troupe top` puts a shard with many %s and few log entries first', async (kind) => {
  await begin({ shards: 4 })
  const carts = await divided('range')
  const { troupe: program, computer } = scene.application()
  const map = program.map(carts)
  const { receipt } = await scene.settled(map.set('flux/1', 1))
  const burst = (): void => {
    for (let at = 0; at < 50; at++) (kind === 'reads' ? map.get('flux/1') : map.set(`flux/${at}`, 1)).catch(() => {})
    computer.at(computer.now() + 50, burst)
  }
  burst()
  keepWriting(carts, 10, () => 'acme/1')
  await scene.pass(100)
  expect(firstOf(await printed('top'), 'SHARD LEADER')).toBe(String(receipt.shard))
})

test('`troupe top` counts each of the writes to one key that a program sends together', async () => {
  await begin({ shards: 4, delayMs: 5 })
  const carts = await divided('range')
  keepWriting(carts, 40, () => 'acme/1')
  keepWriting(carts, 2, () => 'bolt/1')
  await scene.pass(100)
  expect(firstOf(await printed('top'), 'KEY OF')).toBe('"bolt/1"')
})

test.each(['hash', 'hash-range', 'range', 'directory'] as const)(
  '`troupe where` prints the shard that answers for a key, its leader and its replicas: %s',
  async (sharding) => {
    await begin({ nodes: 5, shards: 4 })
    const map = troupe.map(await divided(sharding))
    const writes = await scene.settled(Promise.all(KEYS.map((key) => map.set(key, 1))))
    const { groups } = await scene.settled(troupe.cluster.status())
    const owners = writes.map(({ receipt }) => groups.find(({ shard }) => shard === receipt.shard))
    expect(new Set(owners).size).toBeGreaterThan(1)
    for (const [at, key] of KEYS.entries()) {
      const { shard, leader, replicas = [] } = owners[at] ?? {}
      const lines = await printed(`where ${key} --map ${sharding === 'hash' ? 'carts' : `carts@+${sharding}`}`)
      expect(replicas).toHaveLength(3)
      expect(lines).toContain(`shard ${shard}`)
      expect(lines).toContain(`leader ${leader} at ${leader}:7400`)
      expect(lines).toContain(`replicas ${replicas.join(', ')}`)
    }
  },
)

test('`troupe plan` prints the bytes of each move and their sum, and how long they take at the limit', async () => {
  await begin({ shards: 4 })
  const texts = troupe.map(defineMap<string>('texts'))
  const stored = new Map<number | undefined, number>()
  for (let at = 0; at < 40; at++) {
    const { receipt } = await scene.settled(texts.set(`k${at}`, 'x'.repeat(10 * KIB)))
    stored.set(receipt.shard, (stored.get(receipt.shard) ?? 0) + 10 * KIB)
  }
  await scene.settled(troupe.cluster.changeMoves({ bytesPerSecond: 64 * KIB, concurrency: 1 }))
  const { moves, bytes = 0, durationMs } = await scene.settled(troupe.cluster.moves({ adding: ['n4'] }))
  expect(moves.length).toBeGreaterThan(1)
  const lines = await printed('plan --add n4')
  for (const { shard, bytes: moved = 0 } of moves) {
    // Keys and the encoding of values add a little.
    expect(moved / (stored.get(shard) ?? 0)).toSatisfy((ratio: number) => ratio >= 1 && ratio < 1.02)
    expect(lines.find((line) => line.startsWith(`${shard} replica`))).toContain(` to n4 ${size(moved)}`)
  }
  expect(bytes).toBe(moves.reduce((sum, move) => sum + (move.bytes ?? 0), 0))
  expect(durationMs).toBe(Math.ceil((1000 * bytes) / (64 * KIB)))
  expect(lines[0]).toContain(`${moves.length} moves of at most ${size(bytes)}, about ${elapsed(durationMs ?? 0)}`)
})
