import { describe, expect, test } from 'vitest'
import { Acknowledgements } from '../../../../src/adapter/rabbitmq/acknowledgements.ts'

function acknowledging(oldestHeld: number, gathered?: Promise<void>) {
  const frames: unknown[] = []
  const channel = { active: true, basicAck: (frame: unknown) => void frames.push(frame) }
  const acknowledgements = new Acknowledgements({ channel, oldestHeld: () => oldestHeld, gather: () => gathered })
  return { frames, channel, acknowledgements }
}

describe('acknowledgements to RabbitMQ', () => {
  test('one frame acknowledges all messages that are older than the oldest unsettled one', async () => {
    const { frames, acknowledgements } = acknowledging(4)
    await Promise.all([2, 6, 3, 5, 1].map((tag) => acknowledgements.add(tag)))
    expect(frames).toEqual([{ deliveryTag: 6 }, { deliveryTag: 5 }, { deliveryTag: 3, multiple: true }])
  })

  test('an acknowledgement resolves only when its frame has left', async () => {
    let leave = (): void => {}
    const gathered = new Promise<void>((resolve) => {
      leave = resolve
    })
    const { frames, acknowledgements } = acknowledging(9, gathered)
    const events: string[] = []
    const acknowledged = acknowledgements.add(1).then(() => events.push('resolved'))
    acknowledgements.flush()
    await new Promise((resolve) => setImmediate(resolve))
    events.push('left')
    leave()
    await acknowledged
    expect([frames.length, events]).toEqual([1, ['left', 'resolved']])
  })

  test('an acknowledgement is refused with FENCED if its channel closes before it is sent', async () => {
    const { frames, channel, acknowledgements } = acknowledging(9)
    const acknowledged = acknowledgements.add(1)
    channel.active = false
    await expect(acknowledged).rejects.toMatchObject({ code: 'FENCED' })
    expect(frames).toEqual([])
  })
})
