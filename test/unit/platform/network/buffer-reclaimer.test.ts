import { expect, test } from 'vitest'
import { BufferReclaimer, countCopy } from '../../../../src/platform/network/buffer-reclaimer.ts'

const MEBIBYTE = 1024 * 1024

const turn = (): Promise<void> => new Promise((resolve) => setImmediate(resolve))

/** The most memory that array buffers used while 40 MiB of them were created and dropped, each after `turns` turns. */
async function mostBytes(passed: (bytes: number) => void, turns = 1): Promise<number> {
  await turn()
  const before = process.memoryUsage().arrayBuffers
  const kept: Uint8Array[] = []
  let most = 0
  for (let at = 0; at < 320; at++) {
    kept.push(new Uint8Array(MEBIBYTE / 8).fill(at))
    if (kept.length >= turns) kept.shift()
    passed(MEBIBYTE / 8)
    await turn()
    most = Math.max(most, process.memoryUsage().arrayBuffers - before)
  }
  return most
}

function passingPieces(): (bytes: number) => void {
  const reclaimer = new BufferReclaimer()
  return (bytes) => {
    reclaimer.expectPieces()
    reclaimer.passed(bytes)
  }
}

// V8 alone waits for about 30 MiB, or less after other tests in the same process.
test('buffers for network data that nobody uses are freed as soon as they take a few MiB', async () => {
  expect(await mostBytes(passingPieces())).toBeLessThan(8 * MEBIBYTE)
})

test('network buffers that stayed in use for 24 turns of the event loop are freed before they take 20 MiB', {
  tags: 'long',
}, async () => {
  expect(await mostBytes(passingPieces(), 24)).toBeLessThan(20 * MEBIBYTE)
})

test('large frames cause collections only soon after a piece of a large payload', async () => {
  let collections = 0
  const reclaimer = new BufferReclaimer(() => collections++)
  const pass = async (): Promise<number> => {
    for (let frame = 0; frame < 100; frame++) {
      reclaimer.passed(MEBIBYTE)
      await turn()
    }
    return collections
  }
  expect(await pass()).toBe(0)
  reclaimer.expectPieces()
  expect(await pass()).toBe(4)
})

test('the buffers of a copy are freed as soon as they take a few MiB', async () => {
  expect(await mostBytes(countCopy)).toBeLessThan(8 * MEBIBYTE)
})

test('the buffers into which sockets read are freed as soon as they take a few MiB', async () => {
  const reclaimer = new BufferReclaimer()
  expect(await mostBytes((bytes) => reclaimer.received(bytes))).toBeLessThan(12 * MEBIBYTE)
})

test('`giveBack` frees a network buffer at once, but only while pieces of a large payload pass', () => {
  const buffer = new ArrayBuffer(64 * 1024)
  const before = process.memoryUsage().arrayBuffers
  const reclaimer = new BufferReclaimer()
  reclaimer.giveBack(buffer)
  expect(buffer.byteLength).toBe(64 * 1024)
  reclaimer.expectPieces()
  reclaimer.giveBack(buffer)
  expect(buffer.byteLength).toBe(0)
  expect(process.memoryUsage().arrayBuffers).toBeLessThan(before)
})

test('the code that frees network buffers, which uses the garbage collector, leaves `globalThis.gc` undefined', () => {
  new BufferReclaimer()
  expect((globalThis as { gc?: unknown }).gc).toBeUndefined()
})
