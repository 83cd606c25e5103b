import { expect, test } from 'vitest'
import { Bodies } from '../../../../../src/native/client/route/body.ts'
import { changePart } from '../../../../../src/native/client/route/parts.ts'

test('the driver refuses a transaction above the size limit of a command before it sends anything', () => {
  const bodies = new Bodies()
  const megabyte = changePart({ type: 'set', map: 'm', key: 'k', value: new Uint8Array(1024 * 1024) })
  const together = (count: number): Uint8Array => bodies.transaction(Array.from({ length: count }, () => megabyte))
  expect(together(7).length).toBeGreaterThan(7 * 1024 * 1024)
  expect(() => together(8)).toThrow(expect.objectContaining({ code: 'TOO_LARGE' }))
  expect(together(1).length).toBeLessThan(2 * 1024 * 1024)
})

test('a body with a large payload gets enough room at once, and leaves earlier bodies as they are', () => {
  const bodies = new Bodies()
  const written = [10, 30_000, 40_000, 200_000, 10].map((length, at) => {
    const writer = bodies.begin(length)
    const { capacity } = writer
    writer.blob(new Uint8Array(length).fill(at))
    expect(writer.capacity).toBe(capacity)
    return bodies.end()
  })
  expect(written.map((body) => body.at(-1))).toEqual([0, 1, 2, 3, 4])
  expect(written.at(-1)?.buffer.byteLength).toBeLessThanOrEqual(65_536)
})
