import { closeSync, openSync } from 'node:fs'
import { expect, onTestFinished, test, vi } from 'vitest'
import { Fetches } from '../../../../src/platform/disk/fetches.ts'

test('the fetch of one file does not wait for all fetches of another', async () => {
  // With one thread for fetches, they end in the order in which they begin.
  vi.stubEnv('UV_THREADPOOL_SIZE', '2')
  const fetches = new Fetches()
  vi.unstubAllEnvs()
  const [busy, other] = [openSync(import.meta.filename, 'r'), openSync(import.meta.filename, 'r')]
  onTestFinished(() => {
    for (const descriptor of [busy, other]) closeSync(descriptor)
  })
  const order: number[] = []
  const fetch = async (descriptor: number): Promise<void> => {
    await new Promise((done) => fetches.add(descriptor, { position: 0, into: new Uint8Array(1), done }))
    order.push(descriptor)
  }
  await Promise.all([...Array.from({ length: 50 }, () => busy), other].map(fetch))
  expect(order.indexOf(other)).toBe(2)
})
