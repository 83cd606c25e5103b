import { expect, test } from 'vitest'
import { WriteOrder } from '../../../../src/adapter/shared/write-order.ts'

test('if a write that waits for an earlier write is aborted, it ends at once, and later writes still keep their order', async () => {
  const order = new WriteOrder()
  const written: string[] = []
  let answer = (): void => {}
  const { signal } = new AbortController()
  const first = order.run('key', signal, async () => {
    await new Promise<void>((resolve) => {
      answer = resolve
    })
    written.push('first')
  })
  const impatient = new AbortController()
  const second = order.run('key', impatient.signal, async () => {
    impatient.signal.throwIfAborted()
    written.push('second')
  })
  const third = order.run('key', signal, async () => written.push('third'))
  impatient.abort(new Error('too late'))
  await expect(second).rejects.toThrow('too late')
  expect(written).toEqual([])
  answer()
  await Promise.all([first, third])
  expect(written).toEqual(['first', 'third'])
})
