import { expect, test } from 'vitest'
import { Window } from '../../../../../../../src/native/engine/cluster/node/contact/transport.ts'

const MEBIBYTE = 2 ** 20

/** A window over a connection that takes everything, and the lengths of the frames that were sent. */
function open(): { readonly window: Window; readonly sent: number[] } {
  const sent: number[] = []
  const window = new Window((frame) => sent.push(frame.length) > 0)
  return { window, sent }
}

test('a node sends at most 2 MiB and one more frame to a peer that confirms nothing', () => {
  const { window, sent } = open()
  for (let at = 0; at < 10; at++) expect(window.send(new Uint8Array(MEBIBYTE))).toBe(true)
  expect(sent).toHaveLength(2)
  window.confirmed(MEBIBYTE)
  expect(sent).toHaveLength(3)
  window.confirmed(3 * MEBIBYTE)
  expect(sent).toHaveLength(5)
})

test('when much data waits for a peer, a node refuses to send it long frames, and still accepts short ones', () => {
  const { window } = open()
  let long = 0
  while (window.send(new Uint8Array(MEBIBYTE))) long++
  expect(long).toBeGreaterThan(30)
  expect(long).toBeLessThan(34)
  for (let at = 0; at < 1000; at++) expect(window.send(new Uint8Array(1000))).toBe(true)
})

test('a frame that a full connection refuses is sent later, before the frames that follow it', () => {
  const sent: number[] = []
  let hasRoom = false
  const window = new Window((frame) => hasRoom && sent.push(frame.length) > 0)
  window.send(new Uint8Array(1))
  hasRoom = true
  window.send(new Uint8Array(2))
  expect(sent).toEqual([1, 2])
})

test('a frame that waits keeps its content when its sender reuses the memory', () => {
  const sent: number[][] = []
  let hasRoom = false
  const window = new Window((frame) => hasRoom && sent.push([...frame]) > 0)
  const frame = Buffer.of(1, 2)
  window.send(frame)
  window.send(frame.fill(3))
  frame.fill(0)
  hasRoom = true
  window.advance()
  expect(sent).toEqual([
    [1, 2],
    [3, 3],
  ])
})
