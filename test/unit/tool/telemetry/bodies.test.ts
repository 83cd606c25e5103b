import type { IncomingMessage } from 'node:http'
import { PassThrough } from 'node:stream'
import { gzipSync } from 'node:zlib'
import { expect, onTestFinished, test } from 'vitest'
import { Body, type BodyBudget, bodyBudget } from '../../../../src/tool/telemetry/bodies.ts'

const MIB = 2 ** 20
const plain = Buffer.alloc(1_000, 'a')
const smallBudget = (): BodyBudget => bodyBudget(new Int32Array(1), 256)

/** A request whose bytes the test sends. */
function begin(budget: BodyBudget, headers: object, limit = 6 * MIB) {
  const client = Object.assign(new PassThrough(), { headers })
  const body = new Body(client as unknown as IncomingMessage, budget)
  const read = body.read(limit)
  // An upload that a test leaves open would fail later, beside another test.
  onTestFinished(async () => {
    client.end()
    await Promise.allSettled([read])
  })
  return { client, body, read }
}

function send(budget: BodyBudget, bytes: Buffer, encoding?: string, limit?: number): Promise<Uint8Array> {
  const { client, read } = begin(budget, { 'content-encoding': encoding }, limit)
  client.end(bytes)
  return read
}

test.each([
  [undefined, plain],
  ['identity', plain],
  ['UTF-8', plain],
  ['GZip', gzipSync(plain)],
])('a body with the content-encoding %s may fill the limit exactly', async (encoding, body) => {
  expect(await send(smallBudget(), body, encoding, 1_000)).toEqual(plain)
})

test.each([
  ['exceeds the limit after unpacking', gzipSync(plain), 'gzip', 'TOO_LARGE', 'at most 999 bytes after unpacking'],
  ['is cut off', gzipSync('a').subarray(0, 12), 'gzip', 'INVALID_ARGUMENT', 'must be compressed with gzip'],
  ['has another compression', Buffer.of(1), 'zstd', 'INVALID_ARGUMENT', "must be 'gzip', got 'zstd'"],
])('a body that %s is refused', async (_, body, encoding, ...[code, text]) => {
  const read = send(smallBudget(), body, encoding, 999)
  await expect(read).rejects.toMatchObject({ code, message: expect.stringContaining(text) })
})

test('an upload without room is refused before its first byte, and passes when an earlier one has its answer', async () => {
  const budget = smallBudget()
  const first = begin(budget, { 'content-length': 5 * MIB })
  await expect(begin(budget, { 'content-length': 5 * MIB }).read).rejects.toMatchObject({ code: 'OVERLOADED' })
  first.body.release()
  expect(await send(budget, Buffer.alloc(5 * MIB))).toHaveLength(5 * MIB)
})

test.each([
  ['names no length', Buffer.alloc(3 * MIB), undefined],
  ['is compressed', gzipSync(Buffer.alloc(3 * MIB)), 'gzip'],
  ['has many objects', Buffer.alloc(300_000, '{},'), undefined],
])('a body that %s counts with the memory that it takes', async (_, bytes, encoding) => {
  const budget = smallBudget()
  begin(budget, { 'content-length': 5 * MIB })
  await expect(send(budget, bytes, encoding)).rejects.toMatchObject({ code: 'OVERLOADED' })
  expect(budget.used[0]).toBe(5 * MIB)
})

test('uploads leave room for small bodies', async () => {
  const budget = smallBudget()
  const uploads = Array.from({ length: 8 }, () => begin(budget, { 'content-length': MIB }))
  await expect(uploads.at(-1)?.read).rejects.toMatchObject({ code: 'OVERLOADED' })
  expect(await send(budget, plain)).toEqual(plain)
})

test('a body may have only as many items as the memory allows, but any number of commas in a string', async () => {
  const items = Buffer.alloc(1_400_000, '0,')
  await expect(send(smallBudget(), items)).rejects.toMatchObject({ code: 'TOO_LARGE' })
  expect((await send(smallBudget(), Buffer.from(items).fill('"', 0, 1))).length).toBe(items.length)
  expect((await send({ used: new Int32Array(1), bytes: 16 * MIB }, items)).length).toBe(items.length)
})

test('an upload that stalls loses its connection, so that it cannot keep its share', async () => {
  const client = Object.assign(new PassThrough(), { headers: { 'content-length': 5 * MIB } })
  client.write(plain)
  const body = new Body(client as unknown as IncomingMessage, smallBudget())
  await expect(body.read(6 * MIB, 1)).rejects.toThrow('the body has paused')
  expect(client.destroyed).toBe(true)
})
