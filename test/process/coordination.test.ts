import { afterAll, beforeAll, describe, expect, test } from 'vitest'
import { defineMap, defineQueue, type Troupe } from '../../src/entry/index.ts'
import { Application } from './application.ts'
import { ProcessCluster } from './cluster.ts'

const TTL_MS = 2_000

let cluster: ProcessCluster
let client: Troupe
beforeAll(async () => {
  cluster = await ProcessCluster.start()
  client = await cluster.client()
})
afterAll(() => cluster.close())

describe('the holder of a lock', () => {
  const map = defineMap<string>('guarded')
  const queue = defineQueue<number | string>('guarded')

  test('a lock holder that was suspended until another process got its lock learns of the loss before it writes, and its writes are FENCED', async () => {
    const names = { map: { name: 'guarded' }, queue: { name: 'guarded' } }
    const sleeper = new Application({ role: 'hold', addresses: cluster.addresses, ttl: TTL_MS, ...names })
    await sleeper.hasSaid('written', 10)
    sleeper.kill('SIGSTOP')
    const lock = await client.lock('office')
    await client.map(map).set('key', 'mine', { fence: lock })
    const { id } = await client.queue(queue).send('mine', { key: 'key', fence: lock })

    const before = sleeper.events.length
    sleeper.kill('SIGCONT')
    await sleeper.hasSaid('refused', 10)
    // The answer to a write from before the suspension may still be on its way. The last checks show that no later one counts.
    const [first, ...more] = sleeper.events.slice(before).filter(({ type }) => type !== 'held' && type !== 'written')
    expect(first).toMatchObject({ type: 'lost', code: 'LEASE_LOST' })
    for (const each of more) expect(each).toMatchObject({ type: 'refused', code: 'FENCED' })
    expect(new Set(more.map(({ what }) => what))).toEqual(new Set(['map', 'queue']))
    expect(lock.token).toBeGreaterThan(BigInt(Number(sleeper.events[0]?.token)))
    expect((await client.map(map).get('key'))?.value).toBe('mine')
    let newest = ''
    for await (const message of client.queue(queue).peek({ limit: 10_000 })) newest = message.id
    expect(newest).toBe(id)
    await sleeper.end()
    await lock.release()
  })
})

describe('the keys of a lease', () => {
  const map = defineMap<number>('presence')

  test('the keys of a lease are deleted when their process is killed, and a watch reports it', async () => {
    const count = 20
    const present = new Application({
      role: 'attach',
      addresses: cluster.addresses,
      ttl: TTL_MS,
      count,
      map: { name: 'presence' },
    })
    const told = new Set<string>()
    const everybody = new Promise<void>((resolve, reject) => {
      const watch = async (): Promise<void> => {
        for await (const change of client.map(map).watch({ from: 0n })) {
          if (change.type === 'delete') told.add(change.key)
          if (told.size === count) return resolve()
        }
      }
      watch().catch(reject)
    })
    await present.hasSaid('attached')
    await present.end('SIGKILL')
    await everybody
    for await (const { key } of client.map(map).scan()) expect.unreachable(`${key} is still there`)
  })
})
