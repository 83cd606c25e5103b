import { afterEach, beforeEach, expect, test } from 'vitest'
import { defineMap } from '../../src/api/data/map/map.ts'
import { ProcessCluster } from './cluster.ts'
import { troupe, until } from './os-process.ts'

let cluster: ProcessCluster
beforeEach(async () => {
  cluster = await ProcessCluster.start()
})
afterEach(() => cluster.close())

test('`troupe place` moves a tenant from node to node while a program counts, and no count is lost, also when its node is killed', async () => {
  const run = async (words: string) => {
    const { code, stdout, stderr } = await troupe([...words.split(' '), '--connect', cluster.addresses.join(',')])
    expect([code, stderr]).toEqual([0, ''])
    return stdout
  }
  const client = await cluster.client()
  const counts = client.map(defineMap<number>('counts', { sharding: 'directory' }))
  let written = 0
  let isOver = false
  const count = async (): Promise<void> => {
    while (!isOver) {
      await counts.update('acme/1', (before = 0) => before + 1, { timeout: 60_000 })
      written++
    }
  }
  const counting = count()
  for (const node of ['n3', 'n1', 'n3']) expect(await run(`place acme --on ${node}`)).toContain(`${node} leads acme`)
  expect(await run('where acme/1 --map counts@+directory')).toContain('the tenant acme was placed on n3')
  await cluster.process('n3').end('SIGKILL')
  const before = written
  await until(() => written > before + 10, 60_000)
  await cluster.startNode('n3')
  await until(async () => (await client.cluster.placements())[0]?.leader === 'n3', 60_000)
  isOver = true
  await counting
  expect((await counts.get('acme/1'))?.value).toBe(written)
})

test('`troupe split` and `troupe resize` refuse a map of another kind, and say if a map has no keys', async () => {
  const run = (words: string) => troupe([...words.split(' '), '--connect', cluster.addresses.join(',')])
  const client = await cluster.client()
  await client.map(defineMap('users')).set('ann', 1)
  await client.map(defineMap('events', { sharding: 'range' })).set('a', 1)
  for (const words of ['split m --map users', 'merge m --map users', 'resize events --shards 2'])
    expect(await run(words)).toMatchObject({ code: 2, stderr: expect.stringContaining('is sharded in another way') })
  expect((await run('split m --map é!@+range')).stderr).toContain('é!')
  expect((await client.cluster.status()).groups.filter(({ from }) => from !== undefined)).toHaveLength(1)
  expect((await run('split m --map events')).stdout).not.toContain('no keys yet')
  expect((await run('split m --map evnets')).stdout).toContain('evnets@+range has no keys yet')
})
