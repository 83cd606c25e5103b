import { once } from 'node:events'
import { type AddressInfo, connect, createServer, type Socket } from 'node:net'
import { expect, onTestFinished, test } from 'vitest'
import { writeDirectly } from '../../../../src/platform/network/direct-socket.ts'

async function connected(): Promise<{ readonly near: Socket; readonly far: Socket }> {
  const server = createServer({ pauseOnConnect: true }).listen({ host: '127.0.0.1', port: 0 })
  await once(server, 'listening')
  const near = connect((server.address() as AddressInfo).port, '127.0.0.1')
  const [[far]] = await Promise.all([once(server, 'connection'), once(near, 'connect')])
  onTestFinished(() => {
    for (const socket of [near, far]) socket.destroy()
    server.close()
  })
  return { near, far }
}

// Windows has no file descriptors for sockets.
test.skipIf(process.platform === 'win32')(
  'bytes arrive in order when direct writes fill a socket, and the stream writes the rest',
  async () => {
    const { near, far } = await connected()
    const sent: Uint8Array[] = []
    const send = (): number => {
      const bytes = new Uint8Array(50_001).fill(sent.length)
      sent.push(bytes)
      const written = writeDirectly(near, bytes, bytes.length)
      if (written < bytes.length) near.write(bytes.subarray(written))
      return written
    }
    expect(send()).toBeGreaterThan(0)
    while (near.writableLength === 0) send()
    expect(send()).toBe(0)
    near.end()
    expect(Buffer.concat(await far.toArray()).equals(Buffer.concat(sent))).toBe(true)
  },
)

test.each(['end', 'destroy'] as const)('a socket takes no direct write after `%s`', async (how) => {
  const { near } = await connected()
  near[how]()
  expect(writeDirectly(near, new Uint8Array(1), 1)).toBe(0)
})
