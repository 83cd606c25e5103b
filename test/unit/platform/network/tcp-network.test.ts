import { once } from 'node:events'
import { connect, createServer, type Server, type Socket } from 'node:net'
import { afterEach, describe, expect, test } from 'vitest'
import { SeededRandom } from '../../../../src/base/random.ts'
import { Handshake } from '../../../../src/native/format/wire/handshake.ts'
import { BufferReclaimer } from '../../../../src/platform/network/buffer-reclaimer.ts'
import { NO_CREDENTIALS } from '../../../../src/platform/network/credentials.ts'
import { HANDSHAKE_LIMITS, shakeHands, systemCrypto } from '../../../../src/platform/network/handshake.ts'
import { userKeyFor } from '../../../../src/platform/network/privacy.ts'
import { connectChannel } from '../../../../src/platform/network/tcp-channel.ts'
import { withSecret } from './certificate-files.ts'
import { closing } from './closing.ts'
import { cleanUp, cleanups, type Node, type NodeSettings, startNode, until } from './nodes.ts'

afterEach(cleanUp)

const introduce = (...nodes: Node[]): void => {
  // Each node lists itself too, because all nodes of a cluster have the same list.
  for (const { network } of nodes) network.dial(nodes.map(({ address }) => address))
}

async function pair(settings: NodeSettings = {}): Promise<[Node, Node]> {
  const a = await startNode('a', settings)
  const b = await startNode('b', settings)
  introduce(a, b)
  await until(() => expect([a.log.at(-1), b.log.at(-1)]).toEqual(['+b@1', '+a@1']))
  return [a, b]
}

async function rawSocket(address: string): Promise<Socket> {
  const socket = connect(Number(address.split(':')[1]), '127.0.0.1').on('error', () => {})
  cleanups.push(() => socket.destroy())
  await once(socket, 'connect')
  return socket
}

describe('peers', () => {
  test('two nodes share one connection, on which messages arrive in order in both directions', async () => {
    const [a, b] = await pair()
    const count = 2_000
    for (let at = 0; at < count; at++) {
      expect(a.network.send(b.id, new Uint8Array(at % 300).fill(at))).toBe(true)
      expect(b.network.send(a.id, Uint8Array.of(at & 255, at >> 8))).toBe(true)
    }
    await until(() => expect([a.frames.length, b.frames.length]).toEqual([count, count]))
    expect(b.frames.every((frame, at) => frame.length === at % 300 && frame.every((byte) => byte === (at & 255)))).toBe(
      true,
    )
    expect(a.frames.every((frame, at) => frame[0] === (at & 255) && frame[1] === at >> 8)).toBe(true)
    expect([a.network.counters.connected, b.network.counters.connected]).toEqual([1, 1])
  })

  test('peers exchange frames of 16 MiB and small ones after them', async () => {
    const [a, b] = await pair()
    const large = new Uint8Array(16 * 2 ** 20)
    for (let at = 0; at < large.length; at += 4_093) large[at] = at & 255
    a.network.send(b.id, large)
    a.network.send(b.id, Uint8Array.of(1))
    await until(() => expect(b.frames.length).toBe(2))
    expect(Buffer.compare(b.frames[0] ?? large.subarray(1), large)).toBe(0)
    expect(b.frames[1]).toEqual(new Uint8Array([1]))
  })

  test('a node frees the buffers of large frames after their use, and none before', { tags: 'long' }, async () => {
    const passed: string[] = []
    const deadBuffersOf = (name: string): BufferReclaimer => {
      const reclaimer = new BufferReclaimer()
      reclaimer.passed = (bytes) => passed.push(`${name} ${bytes}`)
      return reclaimer
    }
    const a = await startNode('a', { reclaimer: deadBuffersOf('left') })
    const b = await startNode('b', { reclaimer: deadBuffersOf('came') })
    a.network.dial([b.address]) // Not both: on a busy machine, a late second connection would replace the first.
    await until(() => expect(a.log).toEqual(['+b@1']))
    // Various lengths, some of them near the size of the parts in which frames are sent.
    const lengths = Array.from({ length: 300 }, (_, at) => [120_000, (at * 7_919) % 100_000, 65_436 + at][at % 3] ?? 0)
    const frames = lengths.map((length) => new Uint8Array(length).map((_, at) => (at * 31 + length) & 255))
    for (const frame of frames) expect(a.network.send(b.id, frame)).toBe(true)
    await until(() => expect(b.frames.length).toBe(frames.length))
    expect(frames.filter((frame, at) => Buffer.compare(frame, b.frames[at] ?? new Uint8Array()) !== 0)).toEqual([])
    expect(new Set(passed)).toEqual(new Set(['left 120000', 'came 120000']))
    expect(passed).toHaveLength(200)
  })

  test("nodes that only know each other's addresses connect, with one connection for each pair", async () => {
    const nodes = await Promise.all(['a', 'b', 'c'].map((name) => startNode(name)))
    introduce(...nodes)
    const everyOther = [
      ['+b@1', '+c@1'],
      ['+a@1', '+c@1'],
      ['+a@1', '+b@1'],
    ]
    await until(() => expect(nodes.map(({ log }) => log.toSorted())).toEqual(everyOther))
    expect(nodes.map(({ network }) => network.counters.disconnected)).toEqual([0, 0, 0])
  })

  test.each(['a', 'b'])('two peers connect when only %s knows the address of the other', async (name) => {
    const nodes = await Promise.all(['a', 'b'].map((id) => startNode(id)))
    const [knowing, known] = name === 'a' ? nodes : nodes.toReversed()
    knowing?.network.dial([known?.address ?? ''])
    await until(() => expect(nodes.map(({ log }) => log)).toEqual([['+b@1'], ['+a@1']]))
  })

  test.each(['a', 'b'])('two peers reconnect only after a pause when %s has disconnected the other', async (name) => {
    const [a, b] = await pair({ limits: { lastRetryMs: 100 } })
    const [refusing, refused] = name === 'a' ? [a, b] : [b, a]
    refusing.network.disconnect(refused.id)
    expect(refusing.log.at(-1)).toBe(`-${refused.id}`)
    await until(() => expect(refusing.log.at(-1)).toBe(`+${refused.id}@1`))
    await until(() => expect(refused.log.at(-1)).toBe(`+${refusing.id}@1`))
  })

  test.each(['a', 'b'])('two nodes reconnect as soon as %s has restarted, and see its new start', async (name) => {
    // The restarted node must be the one that connects: the other one would retry only after a minute.
    const patient = { firstRetryMs: 60_000, lastRetryMs: 60_000 }
    const nodes = await pair({ limits: patient })
    const [restarting, staying] = name === 'a' ? nodes : [nodes[1], nodes[0]]
    restarting.network.close()
    await until(() => expect(staying.log.at(-1)).toBe(`-${name}`))
    const again = await startNode(name, { generation: 2, listen: restarting.address, limits: patient })
    again.network.dial([staying.address])
    await until(() => expect(staying.log.at(-1)).toBe(`+${name}@2`))
  })

  test('a new connection replaces an older one that still seems to work', async () => {
    const [a, b] = await pair()
    const again = await startNode('a', { generation: 2 })
    again.network.dial([b.address])
    await until(() => expect(again.log).toContain('+b@1'))
    expect(b.log.slice(0, 3)).toEqual(['+a@1', '-a', '+a@2'])
    await until(() => expect(a.log).toContain('-b'))
  })

  test('a peer notices at once that the other has closed', async () => {
    const [a, b] = await pair()
    b.network.close()
    await until(() => expect(a.log).toEqual(['+b@1', '-b']))
    expect(a.network.send(b.id, new Uint8Array(1))).toBe(false)
  })

  test('a node connects to another one as soon as that starts, however much later it starts', async () => {
    const b = await startNode('b', { limits: { lastRetryMs: 50 } })
    const reserved = await startNode('z')
    reserved.network.close()
    b.network.dial([reserved.address])
    await until(() => expect(b.network.counters.dialFailures).toBeGreaterThan(2))
    expect(b.network.lastErrors.get(reserved.address)?.code).toBe('UNREACHABLE')
    await startNode('a', { listen: reserved.address })
    await until(() => expect(b.log).toEqual(['+a@1']))
  })

  test('a node does not dial addresses that are no longer listed', async () => {
    const [a, b] = await pair({ limits: { lastRetryMs: 20 } })
    a.network.dial([])
    b.network.close()
    await until(() => expect(a.log.at(-1)).toBe('-b'))
    const failures = a.network.counters.dialFailures
    const c = await startNode('c')
    introduce(a, c)
    await until(() => expect(a.log.at(-1)).toBe('+c@1'))
    expect(a.network.counters.dialFailures).toBe(failures)
  })

  test('nodes with different clusters or secrets do not connect, and report the reason', async () => {
    const a = await startNode('a', { secret: new Uint8Array(32).fill(1) })
    const b = await startNode('b', { secret: new Uint8Array(32).fill(2) })
    const c = await startNode('c', { cluster: 'bank', secret: new Uint8Array(32).fill(1) })
    introduce(a, b, c)
    await until(() => {
      expect(a.network.lastErrors.get(b.address)?.code).toBe('UNAUTHENTICATED')
      expect(a.network.lastErrors.get(c.address)?.code).toBe('WRONG_CLUSTER')
    })
    expect([a.log, b.log, c.log]).toEqual([[], [], []])
  })

  test('two nodes with the same name do not connect, and report the reason', async () => {
    const [one, other] = [await startNode('a'), await startNode('a')]
    introduce(one, other)
    await until(() => expect(one.network.lastErrors.get(other.address)?.message).toContain("has the same name 'a'"))
    expect([one.log, other.log]).toEqual([[], []])
  })

  test('`send` refuses frames beyond the byte budget until the peer has read', async () => {
    const [a, b] = await pair({ limits: { peerBudgetBytes: 2 ** 20 } })
    const frame = new Uint8Array(300_000)
    let taken = 0
    while (a.network.send(b.id, frame)) taken++
    expect(taken).toBeGreaterThan(2)
    expect(a.network.counters.overBudget).toBe(1)
    await until(() => expect(b.frames.length).toBe(taken))
    expect(a.network.send(b.id, frame)).toBe(true)
  })

  test('a node closes a connection on which it receives nothing for a while', async () => {
    const [a, b] = await pair({ limits: { silenceMs: 40 } })
    // Only `a` sends, so `b` looks to it like a peer behind a cut cable.
    await until(() => {
      a.network.send(b.id, new Uint8Array(10))
      expect(a.log).toContain('-b')
    })
    expect(a.network.counters.silent).toBeGreaterThan(0)
    await until(() => expect(a.log.at(-1)).toBe('+b@1'))
  })
})

describe('clients', () => {
  test('a client learns the names of node and cluster, and exchanges frames', async () => {
    const node = await startNode('a')
    const { channel, peer } = await connectChannel(node.address)
    expect(peer).toMatchObject({ node: 'a', cluster: 'shop' })
    const echoed = new Promise<Uint8Array>((resolve) => channel.onFrame(resolve))
    channel.send(Uint8Array.of(1, 2, 3))
    expect([...(await echoed)]).toEqual([1, 2, 3])
    channel.close()
  })

  test('a client without the right secret is refused', async () => {
    const secret = new Uint8Array(32).fill(5)
    const node = await startNode('a', { secret })
    await expect(connectChannel(node.address)).rejects.toMatchObject({ code: 'UNAUTHENTICATED' })
    await expect(connectChannel(node.address, { credentials: withSecret(new Uint8Array(32)) })).rejects.toMatchObject({
      code: 'UNAUTHENTICATED',
    })
    await connectChannel(node.address, { credentials: withSecret(secret) }).then(({ channel }) => channel.close())
    await until(() => expect(node.network.counters).toMatchObject({ clients: 1, refused: 2, malformed: 0 }))
  })

  test('the close handler of a client is called once when the node closes the connection', async () => {
    const node = await startNode('a')
    const { channel } = await connectChannel(node.address)
    channel.onFrame(() => {})
    await until(() => expect(node.clients.length).toBe(1))
    const reasons: unknown[] = []
    channel.onClose((reason) => reasons.push(reason))
    node.clients[0]?.close()
    await until(() => expect(reasons).toMatchObject([{ code: 'UNREACHABLE' }]))
    expect(channel.send(new Uint8Array(1))).toBe(false)
    channel.close()
    expect(reasons.length).toBe(1)
  })

  test('a client receives what was sent before the channel was closed', async () => {
    const node = await startNode('a')
    const { channel } = await connectChannel(node.address)
    const lengths: number[] = []
    channel.onFrame((frame) => lengths.push(frame.length))
    await until(() => expect(node.clients.length).toBe(1))
    node.clients[0]?.send(new Uint8Array(3_000_000))
    node.clients[0]?.close()
    await until(() => expect(lengths).toEqual([3_000_000]))
  })

  test('a node buffers no more than the byte budget for a client that does not read', async () => {
    const node = await startNode('a', { limits: { clientBudgetBytes: 2 ** 20 } })
    await connectChannel(node.address).then(({ channel }) => cleanups.push(() => channel.close()))
    await until(() => expect(node.clients.length).toBe(1))
    let taken = 0
    await until(() => {
      while (node.clients[0]?.send(new Uint8Array(100_000))) taken++
      expect(taken).toBeGreaterThan(5)
    })
    expect(node.clients[0]?.send(new Uint8Array(2 ** 20))).toBe(false)
  })

  test('when clients together exceed their budget, only the one with the most unread bytes is disconnected', async () => {
    const limits = { clientBudgetBytes: 8 * 2 ** 20, clientsBudgetBytes: 2 ** 20 }
    const node = await startNode('a', { limits })
    const ended: number[] = []
    let read = 0
    for (let at = 0; at < 3; at++) {
      const { channel } = await connectChannel(node.address)
      cleanups.push(() => channel.close())
      await until(() => expect(node.clients.length).toBe(at + 1))
      node.clients[at]?.onClose(() => ended.push(at))
      if (at === 2) channel.onFrame((frame) => (read += frame.length))
    }
    // The second client's buffer fills first; the first one continues until both together exceed the budget.
    const deaf = [0, 1].map((at) => node.clients[at])
    await until(() => {
      deaf[1]?.send(new Uint8Array(100_000))
      for (let count = 0; count < 4; count++) deaf[0]?.send(new Uint8Array(100_000))
      expect(ended).toEqual([0])
    })
    expect(node.clients[2]?.send(new Uint8Array(600_000))).toBe(true)
    await until(() => expect(read).toBe(600_000))
    expect(ended).toEqual([0])
  })

  test('a connection attempt ends when its signal aborts or nobody answers', async () => {
    const silent: Server = createServer(() => {})
    silent.listen({ host: '127.0.0.1', port: 0 })
    cleanups.push(() => silent.close())
    await once(silent, 'listening')
    const bound = silent.address()
    const address = `127.0.0.1:${typeof bound === 'object' ? bound?.port : 0}`
    await expect(connectChannel(address, { timeoutMs: 30 })).rejects.toMatchObject({ code: 'UNREACHABLE' })
    const reason = new Error('enough')
    await expect(connectChannel(address, { signal: AbortSignal.abort(reason) })).rejects.toBe(reason)
    const abort = new AbortController()
    const attempt = connectChannel(address, { signal: abort.signal })
    abort.abort(reason)
    await expect(attempt).rejects.toBe(reason)
    await expect(connectChannel('nonsense')).rejects.toMatchObject({ code: 'ADDRESS_INVALID' })
  })
})

describe('the listening socket', () => {
  test('a port in use is refused with ADDRESS_IN_USE', async () => {
    const { address } = await startNode('a')
    await expect(startNode('b', { listen: address })).rejects.toMatchObject({ code: 'ADDRESS_IN_USE' })
  })

  test.each(['203.0.113.7:0', 'nonsense', '127.0.0.1', '127.0.0.1:99999'])(
    '`listen` at %s is refused with ADDRESS_INVALID',
    async (listen) => {
      await expect(startNode('a', { listen })).rejects.toMatchObject({ code: 'ADDRESS_INVALID' })
    },
  )

  // macOS has only one loopback address.
  test.skipIf(process.platform === 'darwin')('the socket listens only on the requested host', async () => {
    const { address } = await startNode('a')
    const elsewhere = connect(Number(address.split(':')[1]), '127.0.0.2')
    await expect(once(elsewhere, 'connect')).rejects.toMatchObject({ code: 'ECONNREFUSED' })
  })
})

/** A relay between a client and a node that alters the last byte of the first chunk after `damage`. */
async function damagingRelay(target: string): Promise<{ readonly address: string; damage: () => void }> {
  let isDamaging = false
  const server = createServer((near) => {
    const far = connect(Number(target.split(':')[1]), '127.0.0.1').on('error', () => {})
    near.on('error', () => {}).on('close', () => far.destroy())
    near.on('data', (chunk: Buffer) => {
      if (isDamaging) chunk[chunk.length - 1] = (chunk.at(-1) ?? 0) ^ 1
      isDamaging = false
      far.write(chunk)
    })
    far.on('data', (chunk) => near.write(chunk)).on('close', () => near.destroy())
  })
  server.listen(0, '127.0.0.1')
  await once(server, 'listening')
  cleanups.push(() => server.close())
  const bound = server.address()
  const port = typeof bound === 'object' ? bound?.port : 0
  return {
    address: `127.0.0.1:${port}`,
    damage: () => {
      isDamaging = true
    },
  }
}

test('a frame that was damaged in transit is dropped, and its connection is closed', async () => {
  const node = await startNode('a')
  const relay = await damagingRelay(node.address)
  const { channel } = await connectChannel(relay.address)
  const answers: Uint8Array[] = []
  let closed = false
  channel.onFrame((frame) => answers.push(frame))
  channel.onClose(() => {
    closed = true
  })
  channel.send(Uint8Array.of(1, 2, 3))
  await until(() => expect(answers).toEqual([Uint8Array.of(1, 2, 3)]))
  relay.damage()
  channel.send(Uint8Array.of(4, 5, 6))
  await until(() => expect(closed).toBe(true))
  expect(answers).toHaveLength(1)
  expect(node.network.counters.malformed).toBe(1)
})

describe('invalid data on the port', () => {
  test('if the first message on a connection was altered, the node closes and counts the connection, and other nodes are not affected', {
    tags: 'long',
  }, async () => {
    const [a, b] = await pair()
    const recorded = await recordHandshake()
    const random = new SeededRandom(42)
    const attempts = 2_000
    let closed = 0
    const attack = async (): Promise<void> => {
      const socket = await rawSocket(a.address)
      socket.resume().end(mutate(recorded, random))
      if (!socket.closed) await closing(socket)
      closed++
    }
    for (let at = 0; at < attempts; at += 40) await Promise.all(Array.from({ length: 40 }, attack))
    expect(closed).toBe(attempts)
    expect(a.network.counters.malformed).toBeGreaterThan(attempts / 4)
    a.network.send(b.id, Uint8Array.of(9))
    await until(() => expect(b.frames.length).toBe(1))
    expect([a.log, b.log]).toEqual([['+b@1'], ['+a@1']])
  })

  test('invalid data after the handshake closes the connection', async () => {
    const node = await startNode('a')
    const socket = await rawSocket(node.address)
    const self = { role: 'client', cluster: '', node: '', generation: 0, address: '' } as const
    const handshake = new Handshake('dialer', { ...self, userKey: userKeyFor(NO_CREDENTIALS) }, systemCrypto)
    await new Promise((done) => shakeHands(socket, handshake, HANDSHAKE_LIMITS, done))
    expect(node.network.counters.clients).toBe(1)
    socket.resume().write(new Uint8Array(8).fill(255))
    await closing(socket)
    expect(node.network.counters.malformed).toBe(1)
  })

  test('a handshake frame above the limit closes the connection at once', async () => {
    const node = await startNode('a')
    const socket = await rawSocket(node.address)
    socket.resume().write(Uint8Array.of(1, 16, 0, 0))
    await closing(socket)
    expect(node.network.counters.malformed).toBe(1)
  })

  test('silent connections are closed after a timeout, and the oldest ones earlier if there are too many', async () => {
    const node = await startNode('a', { limits: { handshakes: 4, handshake: { timeoutMs: 60, bytes: 4_096 } } })
    const sockets = await Promise.all(Array.from({ length: 10 }, () => rawSocket(node.address)))
    await Promise.all(sockets.map(async (socket) => socket.closed || closing(socket.resume())))
    // On a slow machine, some connections time out before the last ones arrive. A real client would time out too.
    expect(node.network.counters.dropped + node.network.counters.refused).toBe(10)
    expect(node.network.counters.refused).toBeGreaterThanOrEqual(4)
  })

  test('many connections that send nothing do not keep a client from connecting', async () => {
    const node = await startNode('a', { limits: { handshakes: 4, handshake: { timeoutMs: 900_000, bytes: 4_096 } } })
    await Promise.all(Array.from({ length: 40 }, () => rawSocket(node.address)))
    await connectChannel(node.address).then(({ channel }) => channel.close())
    await until(() => expect(node.network.counters).toMatchObject({ clients: 1, dropped: 37 }))
  })
})

/** The bytes that a client without a secret sends in its handshake. */
async function recordHandshake(): Promise<Uint8Array> {
  const node = await startNode('recorded')
  const chunks: Uint8Array[] = []
  const [host, port] = node.address.split(':')
  const proxy = createServer((near) => {
    const far = connect(Number(port), host)
    near.on('data', (chunk: Buffer) => {
      chunks.push(chunk)
      far.write(chunk)
    })
    far.pipe(near)
  })
  proxy.listen({ host: '127.0.0.1', port: 0 })
  cleanups.push(() => proxy.close())
  await once(proxy, 'listening')
  const bound = proxy.address()
  const { channel } = await connectChannel(`127.0.0.1:${typeof bound === 'object' ? bound?.port : 0}`)
  channel.close()
  return Buffer.concat(chunks)
}

function mutate(recorded: Uint8Array, random: SeededRandom): Uint8Array {
  if (random.below(3) === 0) return Uint8Array.from({ length: random.below(6_000) }, () => random.below(256))
  const bytes = recorded.slice(0, random.below(2) === 0 ? recorded.length : random.below(recorded.length))
  for (let flips = 1 + random.below(8); flips > 0; flips--) bytes[random.below(bytes.length)] = random.below(256)
  return bytes
}
