import { expect, test } from 'vitest'
import type { GroupId } from '../../../../../../../src/base/identity.ts'
import type { Millis } from '../../../../../../../src/base/time.ts'
import { CopyReceiver, CopySender } from '../../../../../../../src/native/engine/cluster/node/contact/copy-lane.ts'
import { CopyWindow, LEAST_BYTES } from '../../../../../../../src/native/engine/cluster/node/contact/copy-window.ts'
import { EventQueue } from '../../../../../../../src/testing/simulation/world/event-queue.ts'

/** A link on which a copy sends whatever its window allows. */
class Link {
  readonly #window = new CopyWindow(LEAST_BYTES)
  readonly #underWay: { readonly confirmedAt: Millis; readonly bytes: number }[] = []
  #now = 0
  #freeAt = 0

  /** Returns which part of the link's speed the copy has used, and for how long another message could have waited. */
  copy(forMs: Millis, megabits: number, roundTripMs: Millis): { used: number; waitMs: Millis } {
    const [window, bytesPerMs, begun] = [this.#window, 125 * megabits, this.#now]
    const send = (bytes: number): void => {
      this.#freeAt = Math.max(this.#freeAt, this.#now) + bytes / bytesPerMs
      this.#underWay.push({ confirmedAt: this.#freeAt + roundTripMs, bytes })
      window.sent(bytes, this.#now)
    }
    let [carried, waitMs] = [0, 0]
    while (this.#now < begun + forMs) {
      if (window.needsProbe(this.#now)) send(0)
      while (window.room(this.#now) > 0) send(window.room(this.#now))
      waitMs = Math.max(waitMs, this.#freeAt - this.#now)
      const { confirmedAt = Infinity, bytes = 0 } = this.#underWay.shift() ?? {}
      this.#now = Math.max(this.#now, confirmedAt)
      carried += bytes
      window.confirmed(1, this.#now)
    }
    return { used: carried / bytesPerMs / (this.#now - begun), waitMs }
  }
}

test.each([
  [2, 1],
  [20, 1],
  [10_000, 0.1],
  [4, 70],
  [100, 70],
  [1000, 70],
])(
  'a copy fills a link of %d Mbit/s with a round trip of %d ms, and keeps its queue short',
  (megabits, roundTripMs) => {
    const link = new Link()
    expect(link.copy(6 * roundTripMs, megabits, roundTripMs).waitMs).toBeLessThan(75 + 3 * roundTripMs)
    const { used, waitMs } = link.copy(10_000, megabits, roundTripMs)
    expect(used).toBeGreaterThan(0.95)
    expect(waitMs).toBeLessThan(75 + 3 * roundTripMs)
  },
)

test('a copy follows a link that becomes thinner, and then longer', () => {
  const link = new Link()
  link.copy(1000, 100, 1)
  link.copy(3000, 10, 1)
  expect(link.copy(1000, 10, 1).waitMs).toBeLessThan(50)
  link.copy(5000, 10, 200)
  expect(link.copy(5000, 10, 200).used).toBeGreaterThan(0.9)
})

test('a copy shortens its queue again after it has begun while the peer was busy', () => {
  const link = new Link()
  link.copy(1000, 20, 100)
  link.copy(6000, 20, 1)
  expect(link.copy(2000, 20, 1).waitMs).toBeLessThan(50)
})

test('frames arrive whole and in the order of their stream, and streams take turns', () => {
  const [parts, confirmations]: [Uint8Array[], Uint8Array[]] = [[], []]
  const sender = new CopySender((frame) => parts.push(frame.slice()) > 0, new EventQueue(), LEAST_BYTES)
  const receiver = new CopyReceiver((frame) => confirmations.push(frame) > 0)
  const frame = new Uint8Array(300_000)
  for (const name of [11, 12, 13, 21]) sender.send(Math.floor(name / 10) as GroupId, frame.fill(name))
  const arrived: Uint8Array[] = []
  while (parts.length > 0) {
    for (const part of parts.splice(0)) arrived.push(...[receiver.take(part)].filter((whole) => whole !== undefined))
    for (const confirmation of confirmations.splice(0)) sender.confirmed(confirmation)
    sender.advance()
  }
  expect(arrived.map((whole) => [whole.length, ...new Set(whole)])).toEqual(
    [11, 21, 12, 13].map((name) => [300_000, name]),
  )
  expect(sender.holds(1 as GroupId)).toBe(false)
})

test('a frame that waits in the buffer of an earlier, longer one arrives with only its own bytes', () => {
  const [parts, confirmations]: [Uint8Array[], Uint8Array[]] = [[], []]
  const sender = new CopySender((frame) => parts.push(frame.slice()) > 0, new EventQueue(), LEAST_BYTES)
  const receiver = new CopyReceiver((frame) => confirmations.push(frame) > 0)
  const lengthOf = (name: number): number => 300_000 - 5000 * name
  const arrived: number[][] = []
  const send = (name: number) => sender.send(1 as GroupId, new Uint8Array(lengthOf(name)).fill(name))
  for (let name = 0; name < 20; name++) send(name)
  while (parts.length > 0) {
    const part = parts.shift() ?? new Uint8Array(0)
    const whole = receiver.take(part)
    if (whole !== undefined) arrived.push([whole.length, whole[0] ?? -1, whole.at(-1) ?? -1])
    if (whole !== undefined && arrived.length <= 20) send(19 + arrived.length)
    for (const confirmation of confirmations.splice(0)) sender.confirmed(confirmation)
    sender.advance()
  }
  expect(arrived).toEqual(Array.from({ length: 40 }, (_, name) => [lengthOf(name), name, name]))
})
