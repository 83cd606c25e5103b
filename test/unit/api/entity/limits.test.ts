import { describe, expect, test } from 'vitest'
import { defineEntity } from '../../../../src/api/entity/definition/define.ts'
import { OtherProgram } from '../../../../src/api/entity/peer/program.ts'
import { ReceivedCall } from '../../../../src/api/entity/peer/received-call.ts'
import { ValueCodec } from '../../../../src/base/value/codec.ts'
import { openWorld } from './world.ts'

const LONG = 'x'.repeat(2 ** 20 + 1)

const box = defineEntity('box', {
  state: () => ({ n: 0, content: undefined as unknown }),
  handlers: {
    add: (self, _note?: unknown) => ++self.state.n,
    read: () => LONG,
    fill: (self) => void Object.assign(self.state, { content: LONG }),
    plan: (self) => self.setTimer('add', { delay: -1 }),
  },
})

describe.for(['the same', 'another'])('a call of an entity in %s program', (place) => {
  function scene() {
    const world = openWorld()
    const runner = world.open(box)
    return { ...world, one: (place === 'another' ? world.open() : runner).entity(box, 'a') }
  }

  test('arguments, results and states have the same limit, and each error names the entity', async () => {
    const { until, one } = scene()
    const calls = [
      [() => one.add(LONG), 'TOO_LARGE'],
      [() => one.read(), 'TOO_LARGE'],
      [() => one.fill(), 'TOO_LARGE'],
      [() => one.add(() => {}), 'UNSERIALIZABLE'],
      [() => one.plan(), 'INVALID_ARGUMENT'],
    ] as const
    const naming = { message: expect.stringContaining("box 'a'"), details: { entity: 'box', id: 'a' } }
    for (const [call, code] of calls) await expect(until<unknown>(call())).rejects.toMatchObject({ code, ...naming })
  })

  test('a call whose signal has aborted rejects with its reason, and never starts', async () => {
    const { until, one } = scene()
    const controller = new AbortController()
    const early = one.with({ signal: controller.signal })
    controller.abort(new Error('enough'))
    await expect(until(early.add())).rejects.toBe(controller.signal.reason)
    await expect(until(one.with({ signal: controller.signal }).add())).rejects.toBe(controller.signal.reason)
    expect(await until(one.add())).toBe(1)
  })
})

test('replies to a program that receives nothing wait only up to the limit of calls', () => {
  const { time } = openWorld()
  let isStalled = true
  let received = 0
  const send = ({ length }: Uint8Array): boolean => {
    if (!isStalled) received += length
    return !isStalled
  }
  const from = new OtherProgram({ send } as never, { id: 'caller', offers: [] })
  const parts = { clock: time, codec: new ValueCodec(), errorCodec: new ValueCodec() }
  const reply = new Uint8Array(2 ** 20)
  for (let number = 1; number <= 20; number++)
    new ReceivedCall(from, { number, left: 1000, encodedInput: reply.subarray(0, 0) } as never, parts).answer(reply)
  isStalled = false
  from.advance()
  expect(Math.round(received / 2 ** 20)).toBe(16)
})
