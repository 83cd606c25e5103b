import { afterEach, describe, expect, onTestFinished, test, vi } from 'vitest'
import { defineMap } from '../../../src/api/data/map/map.ts'
import { defineQueue } from '../../../src/api/message/queue.ts'
import type { OpenOptions } from '../../../src/api/runtime/options.ts'
import type { Troupe } from '../../../src/api/runtime/troupe.ts'
import { memoryDriver } from '../../../src/entry/testing/memory.ts'
import { connectChannel } from '../../../src/platform/network/tcp-channel.ts'
import { open } from '../../../src/platform/open.ts'

const opened: Troupe[] = []
afterEach(async () => {
  for (const troupe of opened.splice(0).reverse()) await troupe.close()
})

async function start(options: OpenOptions): Promise<Troupe> {
  const troupe = await open(options)
  opened.push(troupe)
  return troupe
}

async function addressOf(troupe: Troupe): Promise<string> {
  return (await troupe.cluster.status()).members[0]?.address ?? ''
}

const users = defineMap('users')
const pictures = defineQueue('pictures')
const secret = 'a secret of at least thirty-two bytes'

describe('open', () => {
  test('`open` without `listen` opens no port', async () => {
    const troupe = await start({ engine: 'inline' })
    expect(await addressOf(troupe)).toBe('')
    await troupe.map(users).set('ann', { name: 'Ann' })
    expect(await troupe.map(users).get('ann')).toMatchObject({ value: { name: 'Ann' } })
  })

  test('`open` with `connect` gives a client of that node', async () => {
    const node = await start({ engine: 'inline', listen: '127.0.0.1:0', cluster: 'shop' })
    const address = await addressOf(node)
    const client = await start({ connect: [address] })
    await client.map(users).set('ann', 1)
    expect(await node.map(users).get('ann')).toMatchObject({ value: 1 })
    expect(await client.cluster.status()).toMatchObject({ cluster: 'shop' })
  })

  test('a client can receive more values and messages at once than fit into one frame', { tags: 'long' }, async () => {
    const node = await start({ engine: 'inline', listen: '127.0.0.1:0', shards: 1 })
    const client = await start({ connect: [await addressOf(node)] })
    const sizes = Array.from({ length: 20 }, (_, at) => 1_000_000 + at)
    const longTimeout = { timeout: 120_000 }
    for (const size of sizes) {
      await client.map(users).set(`${size}`, new Uint8Array(size), longTimeout)
      await client.queue(pictures).send(new Uint8Array(size), longTimeout)
    }
    const read = await Promise.all(sizes.map((size) => client.map(users).get(`${size}`, longTimeout)))
    expect(read.map((found) => (found?.value as Uint8Array | undefined)?.length)).toEqual(sizes)
    const delivered = new Set<number>()
    const keep = ({ value }: { readonly value: unknown }) => void delivered.add((value as Uint8Array).length)
    client.queue(pictures).work(keep, { concurrency: 64, prefetch: 64 })
    await expect.poll(() => delivered).toEqual(new Set(sizes))
  })

  test('if the first address does not answer, a client tries the next one, and `open` fails with UNREACHABLE if no node answers', {
    tags: 'long',
  }, async () => {
    const node = await start({ engine: 'inline', listen: '127.0.0.1:0' })
    const gone = await start({ engine: 'inline', listen: '127.0.0.1:0' })
    const [address, nobody] = [await addressOf(node), await addressOf(gone)]
    await gone.close()
    const client = await start({ connect: [nobody, address] })
    await client.map(users).set('ann', 1)
    await expect(open({ connect: [nobody] })).rejects.toMatchObject({
      code: 'UNREACHABLE',
      details: { addresses: [nobody] },
    })
  })

  test('a client without the right secret or cluster name is refused', async () => {
    const node = await start({ engine: 'inline', listen: '127.0.0.1:0', secret, cluster: 'shop' })
    const connect = [await addressOf(node)]
    await expect(open({ connect })).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
    await expect(open({ connect, secret: secret.toUpperCase() })).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
    await expect(open({ connect, secret, cluster: 'bank' })).rejects.toMatchObject({ code: 'WRONG_CLUSTER' })
    await (await start({ connect, secret, cluster: 'shop' })).map(users).set('ann', 1)
  })

  test('`open` on a port in use fails with ADDRESS_IN_USE and leaves nothing open', async () => {
    const node = await start({ engine: 'inline', listen: '127.0.0.1:0' })
    const listen = await addressOf(node)
    await expect(open({ engine: 'inline', listen })).rejects.toMatchObject({ code: 'ADDRESS_IN_USE' })
    await node.close()
    await start({ engine: 'inline', listen })
  })

  test('`open` with a driver starts no engine', async () => {
    const troupe = await start({ driver: memoryDriver() })
    await troupe.map(users).set('ann', 1)
    expect((await troupe.cluster.status()).members).toEqual([])
  })

  test('three nodes that list each other form a cluster, and each of them serves it', { tags: 'long' }, async () => {
    const warnings = warningsOfNow()
    const join = await freeAddresses(3)
    const nodes = await Promise.all(join.map((listen, at) => start({ engine: 'inline', node: `n${at}`, listen, join })))
    await nodes[0]?.map(users).set('ann', 1)
    for (const node of nodes) expect(await node.map(users).get('ann')).toMatchObject({ value: 1 })
    expect((await nodes[1]?.cluster.status())?.members.map(({ node, state }) => [node, state])).toEqual([
      ['n0', 'up'],
      ['n1', 'up'],
      ['n2', 'up'],
    ])
    expect(warnings).toEqual([IN_MEMORY, IN_MEMORY, IN_MEMORY])
  })

  test('nodes that are listed by host name form a cluster', { tags: 'long' }, async () => {
    const warnings = warningsOfNow()
    const join = (await freeAddresses(3)).map((address) => address.replace('127.0.0.1', 'localhost'))
    const nodes = await Promise.all(join.map((listen, at) => start({ engine: 'inline', node: `n${at}`, listen, join })))
    await nodes[0]?.map(users).set('ann', 1)
    expect((await nodes[1]?.cluster.status())?.members.map(({ address }) => address)).toEqual(join)
    expect(warnings).toEqual([IN_MEMORY, IN_MEMORY, IN_MEMORY])
  })

  test('a member warns about another one with a different secret or list of members', async () => {
    const warnings = warningsOfNow()
    const [one = '', two = '', three = '', four = ''] = await freeAddresses(4)
    const member = { engine: 'inline', secret, join: [one, two, three] } as const
    await start({ ...member, node: 'n1', listen: one })
    await start({ ...member, node: 'n2', listen: two, secret: secret.toUpperCase() })
    await expect.poll(() => warnings).toContainEqual(expect.stringContaining('different secrets'))
    await start({ ...member, node: 'n3', listen: three, join: [one, two, three, four] })
    // The first of the two to refuse closes the connection, so the other may not get to warn.
    const mismatch = /n3 expects 4 members, this node 3|n1 expects 3 members, this node 4/
    await expect.poll(() => warnings).toContainEqual(expect.stringMatching(mismatch))
  })
})

describe('close', () => {
  test('a closed node refuses calls and connections', async () => {
    const node = await start({ engine: 'inline', listen: '127.0.0.1:0' })
    const address = await addressOf(node)
    await node.drain()
    await expect(node.map(users).get('ann')).rejects.toMatchObject({ code: 'CLOSED' })
    await expect(connectChannel(address)).rejects.toMatchObject({ code: 'UNREACHABLE' })
  })
})

/** The warning of a cluster member without a data directory. */
const IN_MEMORY: unknown = expect.stringContaining('keeps everything in memory')

/** A machine that stalls causes these warnings, and they are then right. */
const OF_STALLS = ['LEADER_LOST', 'NODE_LOST', 'MAJORITY_LOST']

/** The other warnings of this process from now on, until the test ends. */
function warningsOfNow(): string[] {
  const warnings: string[] = []
  vi.stubEnv('TROUPE_LOG_LEVEL', 'warn')
  const emitting = vi.spyOn(process, 'emitWarning').mockImplementation((warning, options) => {
    if (!OF_STALLS.includes(options?.code ?? '')) warnings.push(String(warning))
  })
  onTestFinished(() => {
    emitting.mockRestore()
    vi.unstubAllEnvs()
  })
  return warnings
}

/** Addresses whose ports were free a moment ago. */
async function freeAddresses(count: number): Promise<string[]> {
  const nodes = await Promise.all(
    Array.from({ length: count }, () => open({ engine: 'inline', listen: '127.0.0.1:0' })),
  )
  const addresses = await Promise.all(nodes.map(addressOf))
  await Promise.all(nodes.map((node) => node.close()))
  return addresses
}
