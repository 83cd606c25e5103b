import { expect, test } from 'vitest'
import { TroupeError } from '../../../../../src/base/error.ts'
import { DeliveredMessage, type Holder } from '../../../../../src/native/client/queue/delivered.ts'
import { Bodies } from '../../../../../src/native/client/route/body.ts'

test('a message that is being acknowledged does not count as lost if an earlier extension of its lease is refused', async () => {
  const calls: { resolve: (answer: unknown) => void; reject: (error: Error) => void }[] = []
  const submit = (): Promise<unknown> => new Promise((resolve, reject) => calls.push({ resolve, reject }))
  const admit = (operation: (typeof calls)[number]): number => calls.push(operation)
  const ignore = (): void => {}
  const router = { submit, admit, bodies: new Bodies(), clock: { now: () => 0 }, bundler: { takes: () => false } }
  const holder = { router, queue: 'q', consumer: 'w', shard: 0 }
  const nothing = new Uint8Array(0)
  const delivery = { token: 1, id: 1, sentId: 1, attempt: 1, leaseMs: 1000, time: 0, key: '', headers: nothing }
  const message = new DeliveredMessage(
    { ...holder, settling: ignore, settled: ignore, prolonged: ignore } as unknown as Holder,
    { ...delivery, payload: nothing },
  )
  const losses: Error[] = []
  message.onLost((reason) => losses.push(reason))
  const extension = message.extend(1000, {})
  const acknowledgement = message.acknowledge({})
  calls[0]?.reject(new TroupeError('FENCED', 'the message is gone'))
  await expect(extension).rejects.toMatchObject({ code: 'FENCED' })
  calls[1]?.resolve(undefined)
  await acknowledgement
  expect(losses).toEqual([])
})
