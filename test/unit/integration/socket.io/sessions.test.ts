import { createHash } from 'node:crypto'
import { once } from 'node:events'
import type { ServerOptions } from 'socket.io'
import { describe, expect, test, vi } from 'vitest'
import { defineMap } from '../../../../src/entry/index.ts'
import { Client, Line, opened, serverOn } from './servers.ts'

const RECOVERY = { connectionStateRecovery: {} }

/** Two servers, and a client of the first one that is in the room `red` and has an offset. */
async function scene(options: Partial<ServerOptions> = RECOVERY) {
  const troupe = await opened()
  const [lineA, lineB] = [new Line(troupe), new Line(troupe)]
  const [a, b] = await Promise.all([serverOn(lineA.troupe, options), serverOn(lineB.troupe, options)])
  const [ann, socket] = await Client.of(a)
  socket.data.name = 'Ann'
  await socket.join('red')
  socket.emit('note', 0)
  await ann.until(0)
  const sessions = troupe.map(defineMap<{ owner: string; floor: bigint; state: string }>('socket.io'))
  const key = createHash('sha256').update(Reflect.get(socket, 'pid')).digest('base64url')
  await expect.poll(async () => (await sessions.get(key))?.value.state).toContain('Ann')
  return { troupe, lineA, lineB, a, b, ann, socket, stored: () => sessions.get(key) }
}

describe('connection state recovery', { tags: 'long' }, () => {
  test.each(['the same', 'another', 'a new'])(
    'a client gets its session and missed events on %s server',
    async (kind) => {
      const { troupe, a, b, ann, socket } = await scene()
      await ann.drop(socket)
      b.to(socket.id).emit('note', 1)
      b.to('red').emit('note', Buffer.of(2))
      b.to('blue').emit('note', 'of another room')
      b.except('red').emit('note', 'not for its room')
      b.of('/other').emit('note', 'of another namespace')
      b.volatile.emit('note', 'volatile')
      b.timeout(1).emit('note', 'with an acknowledgement', () => {})
      await b.fetchSockets()
      const io = kind === 'a new' ? await serverOn(troupe, RECOVERY) : kind === 'another' ? b : a
      const again = await ann.connect(io)
      expect(again).toMatchObject({ recovered: true, id: socket.id, data: { name: 'Ann' } })
      b.to('red').emit('note', 3)
      expect(await ann.until(3)).toEqual([0, 1, Buffer.of(2), 3])
    },
  )

  test('no event is lost or repeated although the client got them in another order than the topic has', async () => {
    const { lineA, a, b, ann, socket } = await scene()
    const release = lineA.hold()
    a.emit('note', 'first, but published late')
    b.emit('note', 'second')
    await ann.until('second')
    await ann.drop(socket)
    a.emit('note', 'missed')
    release()
    await ann.connect(b)
    a.emit('note', 'end')
    expect(await ann.until('end')).toEqual([0, 'first, but published late', 'second', 'missed', 'end'])
  })

  test('a client gets the events that are sent while a middleware checks it, and none if that refuses it', async () => {
    const { lineB, a, b, ann, socket } = await scene({ connectionStateRecovery: { skipMiddlewares: false } })
    await ann.drop(socket)
    a.emit('note', 1)
    a.use((_, next) => next(new Error('refused')))
    await expect(ann.connect(a)).rejects.toThrow('refused')
    expect(ann.notes).toEqual([0])
    ann.socket.disconnect()
    let release = (): void => {}
    b.use((_, next) => {
      release = lineB.hold()
      b.emit('note', 2)
      next()
    })
    await ann.connect(b)
    release()
    b.emit('note', 3)
    expect(await ann.until(3)).toEqual([0, 1, 2, 3])
  })

  test.each(['the same', 'another'])('a client recovers on %s server before its loss is noticed', async (kind) => {
    const { a, b, ann, socket } = await scene()
    // The client believes that its connection is gone, and the server does not.
    const { transport } = ann.socket.io.engine
    vi.spyOn(transport, 'close').mockReturnValue(transport)
    ann.socket.io.engine.close()
    await expect.poll(() => ann.socket.connected).toBe(false)
    socket.data.name = 'Anna'
    a.emit('note', 1)
    const again = await ann.connect(kind === 'another' ? b : a)
    expect([socket.connected, again.recovered, again.data]).toEqual([false, true, { name: 'Anna' }])
    a.to('red').emit('note', 2)
    expect(await ann.until(2)).toEqual([0, 1, 2])
  })

  test('a client recovers although its server has not stored the session yet', async () => {
    const { troupe, b } = await scene()
    let release = (): void => {}
    const released = new Promise<void>((resolve) => (release = resolve))
    const slow = troupe.map(defineMap('socket.io'))
    const set = slow.set.bind(slow)
    vi.spyOn(slow, 'set').mockImplementation((key, value, options) => released.then(() => set(key, value, options)))
    const a = await serverOn({ ...new Line(troupe).troupe, map: () => slow as never }, RECOVERY)
    const [bob, socket] = await Client.of(a)
    socket.emit('note', 0)
    await bob.until(0)
    await bob.drop(socket)
    const connected = bob.connect(b)
    for await (const { records } of troupe.subscribe('socket.*', { from: 'earliest' })) {
      if (JSON.stringify(records.map(({ value }) => value)).includes('release')) break
    }
    release()
    expect((await connected).recovered).toBe(true)
  })

  test('a client recovers after its server has closed', async () => {
    const { a, b, ann } = await scene()
    await Promise.all([a.close(), new Promise((resolve) => ann.socket.once('disconnect', resolve))])
    b.emit('note', 1)
    expect([(await ann.connect(b)).recovered, await ann.until(1)]).toEqual([true, [0, 1]])
  })

  test('a socket that the server has disconnected gets its last event, and cannot recover', async () => {
    const { b, ann, socket, stored } = await scene()
    socket.emit('note', 'bye')
    socket.disconnect()
    await new Promise((resolve) => ann.socket.once('disconnect', resolve))
    await expect.poll(() => ann.socket.io.engine.readyState).toBe('closed')
    expect([(await ann.connect(b)).recovered, ann.notes, await stored()]).toEqual([false, [0, 'bye'], undefined])
  })

  test('a session ends after `maxDisconnectionDuration`', async () => {
    const { b, ann, socket, stored } = await scene({ connectionStateRecovery: { maxDisconnectionDuration: 1 } })
    await ann.drop(socket)
    await expect.poll(stored).toBeUndefined()
    expect((await ann.connect(b)).recovered).toBe(false)
  })

  test.each([{ pid: 'unknown' }, { pid: '' }, { offset: 'junk' }, { offset: `${10n ** 20n}.aaaaaaaaaaaa.0` }])(
    'a client with %o begins a new session',
    async (auth) => {
      const { b, ann, socket } = await scene()
      await ann.drop(socket)
      ann.socket.auth = auth
      expect((await ann.connect(b)).recovered).toBe(false)
    },
  )

  test('the key of a session in the map does not recover it', async () => {
    const { troupe, b, ann, socket } = await scene()
    await ann.drop(socket)
    const keys: string[] = []
    for await (const { key } of troupe.map(defineMap('socket.io')).scan()) keys.push(key)
    ann.socket.auth = { pid: keys[0] }
    expect([keys.length, (await ann.connect(b)).recovered]).toEqual([1, false])
  })

  test('a forged offset gets no event from before the connection', async () => {
    const { a } = await scene()
    a.emit('note', 'secret')
    await a.fetchSockets()
    const [eve, socket] = await Client.of(a)
    await eve.drop(socket)
    eve.socket.auth = { offset: '0.aaaaaaaaaaaa.0' }
    await eve.connect(a)
    a.emit('note', 'end')
    expect([eve.socket.recovered, await eve.until('end')]).toEqual([true, ['end']])
  })

  test.each([
    ['does not recover if the history has dropped events since its last one', 0, false],
    ['recovers although its last event is older than the history, if its pongs are newer', 2, true],
  ])('a client %s', async (_, pongs, recovered) => {
    const { a, ann, socket } = await scene()
    for (const _ of [1, 2]) {
      a.to('nobody').emit('large', 'x'.repeat(17 * 2 ** 20))
      await a.timeout(600_000).fetchSockets()
    }
    for (let left = pongs; left > 0; left--) {
      const pong = once(socket.conn, 'heartbeat')
      Reflect.get(socket.conn, 'sendPacket').call(socket.conn, 'ping')
      await pong
    }
    await ann.drop(socket)
    expect((await ann.connect(a)).recovered).toBe(recovered)
  })

  test('`socket.emit` with an acknowledgement works as without the adapter', async () => {
    const { ann, socket } = await scene()
    ann.socket.on('ask', (value, done) => done(value + 1))
    expect(await socket.emitWithAck('ask', 1)).toBe(2)
  })
})
