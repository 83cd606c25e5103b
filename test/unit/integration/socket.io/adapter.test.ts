import { once } from 'node:events'
import { Server } from 'socket.io'
import { describe, expect, test, vi } from 'vitest'
import { defineQueue, defineTopic, TroupeError } from '../../../../src/entry/index.ts'
import { createAdapter } from '../../../../src/entry/socket.io.ts'
import { Client, Line, opened, serverOn } from './servers.ts'

/** Three servers with one client each. */
async function three() {
  const troupe = await opened()
  const line = new Line(troupe)
  const [a, b, c] = await Promise.all([serverOn(line.troupe), serverOn(troupe), serverOn(troupe)])
  const [[ann, onA], [bob, onB], [eve, onC]] = await Promise.all([Client.of(a), Client.of(b), Client.of(c)])
  const clients = [ann, bob, eve]
  /** The notes of each client, after all that the first server has sent. */
  const notes = async (): Promise<unknown[][]> => {
    a.emit('note', 'end')
    return Promise.all(clients.map(async (client) => (await client.until('end')).splice(0).slice(0, -1)))
  }
  return { troupe, line, a, b, c, ann, bob, eve, onA, onB, onC, clients, notes }
}

describe('three servers', { tags: 'long' }, () => {
  test('a broadcast reaches the sockets of its rooms once, on all servers', async () => {
    const { a, onA, onB, onC, notes } = await three()
    await Promise.all([onB.join(['red', 'blue']), onC.join('blue')])
    a.to(['red', 'blue']).emit('note', 1)
    a.except('red').emit('note', 2)
    a.local.emit('note', 3)
    onA.broadcast.emit('note', 4)
    a.to(onC.id).emit('note', 5)
    expect(await notes()).toEqual([
      [2, 3],
      [1, 4],
      [1, 2, 4, 5],
    ])
  })

  test('remote clients get the same values as local ones, as they were at the call', async () => {
    const { a, notes } = await three()
    const value = {
      bytes: [Buffer.of(1), Uint16Array.of(2), new ArrayBuffer(1)],
      at: new Date(0),
      text: '\0b',
      count: 1,
    }
    a.emit('note', { ...value, own: { toJSON: () => 'mine' }, method: () => {} })
    a.emit('note', value)
    value.count++
    const [local, ...remote] = await notes()
    expect(local?.[0]).toMatchObject({ bytes: [Buffer.of(1), Buffer.of(2, 0), Buffer.of(0)], own: 'mine', text: '\0b' })
    expect(remote).toEqual([local, local])
  })

  test('an event that is larger than a record arrives whole, and so do many small ones', async () => {
    const { a, notes } = await three()
    const values = ['😀'.repeat(600_000), `a${'😀'.repeat(100_000)}`, ...Array.from({ length: 5000 }, (_, at) => at)]
    for (const value of values) a.emit('note', value)
    expect((await notes()).map((got) => got.join() === values.join())).toEqual([true, true, true])
  })

  test('a broadcast collects the acknowledgements of all clients', async () => {
    const { a, clients, onC } = await three()
    for (const [at, { socket }] of clients.entries()) socket.on('ask', (done) => done(Buffer.of(at)))
    const all = await a.timeout(60_000).emitWithAck('ask')
    expect(all.sort((one: Buffer, other: Buffer) => one.compare(other))).toEqual([
      Buffer.of(0),
      Buffer.of(1),
      Buffer.of(2),
    ])
    expect(await a.to('nobody').timeout(60_000).emitWithAck('ask')).toEqual([])
    expect(await a.local.timeout(60_000).emitWithAck('ask')).toEqual([Buffer.of(0)])
    const [remote] = await a.in(onC.id).fetchSockets()
    expect(await remote?.timeout(60_000).emitWithAck('ask')).toEqual(Buffer.of(2))
    await expect(a.timeout(1).emitWithAck('unheard')).rejects.toThrow('timed out')
  })

  test('a server lets remote sockets join and leave rooms, and disconnects them after its last event', async () => {
    const { a, bob, onB, notes } = await three()
    a.socketsJoin('red')
    a.in(onB.id).socketsLeave('red')
    a.to('red').emit('note', 1)
    expect(await notes()).toEqual([[1], [], [1]])
    a.emit('note', 'bye')
    a.disconnectSockets(true)
    await new Promise((resolve) => bob.socket.once('disconnect', resolve))
    expect(bob.notes).toEqual(['bye'])
  })

  test('`fetchSockets` lists the sockets of all servers with their rooms and data', async () => {
    const { a, onA, onB, onC } = await three()
    await onB.join('red')
    onB.data = { since: new Date(7) }
    expect(await a.allSockets()).toEqual(new Set([onA.id, onB.id, onC.id]))
    expect(await a.local.fetchSockets()).toHaveLength(1)
    expect(await a.in('red').fetchSockets()).toMatchObject([
      { id: onB.id, rooms: new Set([onB.id, 'red']), data: onB.data, handshake: { url: onB.handshake.url } },
    ])
  })

  test('`serverSideEmit` reaches the other servers, and collects their answers', async () => {
    const { a, b, c } = await three()
    const own = vi.fn<(value: unknown) => void>()
    a.on('hello', own).serverSideEmit('hello', 1, Buffer.of(2))
    expect(await once(b, 'hello')).toEqual([1, Buffer.of(2)])
    b.on('ask', (done) => done('b'))
    c.on('ask', (done) => done('c'))
    expect(new Set(await a.serverSideEmitWithAck('ask'))).toEqual(new Set(['b', 'c']))
    expect(own).not.toHaveBeenCalled()
  })

  test('a dynamic namespace has its own events, and requests do not wait for servers that lack it', async () => {
    const troupe = await opened()
    const options = { cleanupEmptyChildNamespaces: true }
    const [a, b, c] = await Promise.all([serverOn(troupe, options), serverOn(troupe, options), serverOn(troupe)])
    for (const io of [a, b, c]) io.of(/^\/team-\d$/)
    const [[ann, onB], [bob]] = await Promise.all([Client.of(b, '/team-1'), Client.of(b, '/team-2')])
    expect(await a.of('/team-1').fetchSockets()).toMatchObject([{ id: onB.id }])
    await ann.drop(onB)
    await ann.connect(b)
    a.of('/team-1').emit('note', 1)
    a.of('/team-2').emit('note', 2)
    expect([await ann.until(1), await bob.until(2)]).toEqual([[1], [2]])
  })

  test('events arrive once and in order, although each record is published twice', async () => {
    const troupe = await opened()
    const line = new Line(troupe)
    const [a, b] = await Promise.all([serverOn(line.troupe, {}, { onError: () => {} }), serverOn(troupe)])
    const [bob] = await Client.of(b)
    let calls = 0
    line.pass = async (publish) => {
      const published = await publish()
      if (++calls % 2 === 1) throw new TroupeError('OUTCOME_UNKNOWN', 'no answer')
      return published
    }
    for (const number of [1, 2, 3]) {
      a.emit('note', number)
      await bob.until(number)
    }
    expect(bob.notes).toEqual([1, 2, 3])
  })

  test('during an outage local clients get events at once, and the others get them afterwards', async () => {
    const { a, line, ann, bob } = await three()
    const release = line.hold()
    a.emit('note', 1)
    await ann.until(1)
    await expect(a.timeout(1).fetchSockets()).rejects.toMatchObject({ code: 'TIMEOUT' })
    expect(bob.notes).toEqual([])
    release()
    expect(await bob.until(1)).toEqual([1])
  })

  test('requests stop waiting for a server that has closed or is silent, and include it when it returns', async () => {
    const troupe = await opened()
    const line = new Line(troupe)
    const quick = { heartbeatInterval: 20 }
    const [a, b, c] = await Promise.all([
      serverOn(troupe, {}, quick),
      serverOn(line.troupe, {}, quick),
      serverOn(troupe),
    ])
    await Promise.all([Client.of(b), c.close()])
    const release = line.hold()
    expect(await a.timeout(60_000).fetchSockets()).toEqual([])
    release()
    await expect.poll(() => a.fetchSockets()).toHaveLength(1)
  })

  test('a server knows the others from its start, and replays no old event', async () => {
    const { troupe, a, notes } = await three()
    a.serverSideEmit('old')
    await notes()
    const [late, old] = [new Server({ adapter: createAdapter(troupe) }), vi.fn<(value: unknown) => void>()]
    expect(await late.on('old', old).fetchSockets()).toHaveLength(3)
    late.emit('note', 'from a program without clients')
    await late.sockets.adapter.close()
    expect((await notes())[1]).toEqual(['from a program without clients'])
    expect([await a.sockets.adapter.serverCount(), old.mock.calls]).toEqual([3, []])
  })

  test('servers go on after foreign records, and after their topic was deleted', async () => {
    const { troupe, a, bob, notes } = await three()
    const topic = troupe.topic(defineTopic('socket.io', { partitions: 1 }))
    await topic.publishAll([null, 'junk', {}])
    expect(await notes()).toEqual([[], [], []])
    await topic.delete()
    await expect.poll(() => a.emit('note', 1) && bob.notes).toContain(1)
  })

  test('the events of a worker that finishes after Socket.IO has closed are published', async () => {
    const troupe = await opened()
    const line = new Line(troupe)
    const a = await serverOn(line.troupe)
    const published: unknown[] = []
    const jobs = troupe.queue(defineQueue('jobs'))
    await jobs.send('report')
    await new Promise<void>((begun) =>
      jobs.work(async () => {
        begun()
        await once(troupe.signal, 'abort')
        line.pass = async (publish) => {
          const result = await publish()
          published.push(result)
          return result
        }
        a.emit('note', 'done')
      }),
    )
    await a.close()
    await troupe.drain()
    expect(published).toHaveLength(1)
  })

  test('failures that no call can report reach `onError`, and a request fails instead of leaving sockets out', async () => {
    const troupe = await opened()
    const onError = vi.fn<(value: unknown) => void>()
    const [a, b] = await Promise.all([serverOn(troupe, {}, { onError }), serverOn(troupe, {}, { onError })])
    const [, onB] = await Client.of(b)
    onB.data.self = onB.data
    await expect(a.timeout(50).fetchSockets()).rejects.toMatchObject({ code: 'TIMEOUT' })
    await expect.poll(() => onError.mock.calls).toHaveLength(1)
    a.serverSideEmit('huge', 'x'.repeat(32 * 2 ** 20))
    await troupe.close()
    await expect(a.fetchSockets()).rejects.toMatchObject({ code: 'CLOSED' })
    a.emit('note', 'too late')
    const reported = [[{ name: 'TypeError' }], [{ code: 'TOO_LARGE' }], [{ code: 'CLOSED' }]]
    await expect.poll(() => onError.mock.calls).toMatchObject(reported)
  })
})

test('`init` rejects if the topic cannot be used', async () => {
  const troupe = await opened()
  await troupe.topic(defineTopic('socket.io', { partitions: 2 })).publish('of another program')
  const { adapter } = new Server({ adapter: createAdapter(troupe, { onError: () => {} }) }).sockets
  await expect(adapter.init()).rejects.toMatchObject({ code: 'CONFLICT' })
})

test('a wrong argument is refused at once', async () => {
  const troupe = await opened()
  expect(() => createAdapter(Promise.resolve(troupe) as never)).toThrow('`await open()`')
  expect(() => createAdapter(troupe, { key: 'a' } as never)).toThrow("has no option 'key'")
  expect(() => createAdapter(troupe, { name: 'a b' })).toThrow('the name of a topic')
  expect(() => createAdapter(troupe, { heartbeatTimeout: 1000 })).toThrow('at least 2s')
})
