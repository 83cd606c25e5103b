import { once } from 'node:events'
import { connect, createServer, Socket } from 'node:net'
import { networkInterfaces } from 'node:os'
import { expect, test } from 'vitest'
import { Handshake } from '../../../../src/native/format/wire/handshake.ts'
import { HANDSHAKE_LIMITS, shakeHands, systemCrypto } from '../../../../src/platform/network/handshake.ts'
import { bindServers } from '../../../../src/platform/network/listener.ts'

const bind = (address: string) => bindServers(address, 'listen', () => createServer())

test('`localhost` binds 127.0.0.1 and ::1, and fails when either port is in use', async () => {
  const listener = await bind('localhost:0')
  let connections = 0
  for (const server of listener.servers)
    server.on('connection', (socket) => {
      connections++
      socket.destroy()
    })
  const known = Object.values(networkInterfaces()).flatMap((all) => all?.map(({ address }) => address))
  const hosts = ['127.0.0.1', '::1'].filter((host) => known.includes(host))
  for (const host of hosts) {
    await once(connect({ host, port: listener.port }).resume(), 'close')
    const taken = bind(host === '::1' ? `[::1]:${listener.port}` : `${host}:${listener.port}`)
    await expect(taken).rejects.toMatchObject({ code: 'ADDRESS_IN_USE' })
  }
  await expect(bind(`localhost:${listener.port}`)).rejects.toMatchObject({ code: 'ADDRESS_IN_USE' })
  expect(connections).toBe(hosts.length)
  for (const server of listener.servers) server.close()
})

test('the error for a host name has the reason of each of its addresses', async () => {
  const socket = new Socket()
  const party = { role: 'client', cluster: '', node: '', generation: 0, address: '', secret: undefined } as const
  const refused = new Promise<string>((resolve) => {
    shakeHands(socket, new Handshake('dialer', party, systemCrypto), HANDSHAKE_LIMITS, (result) =>
      resolve(result.type === 'refused' ? result.error.message : 'accepted'),
    )
  })
  socket.emit('error', new AggregateError([new Error('refused at ::1'), new Error('refused at 127.0.0.1')]))
  expect(await refused).toContain('refused at ::1, refused at 127.0.0.1')
})
