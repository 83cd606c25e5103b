import { expect, test } from 'vitest'
import { Once } from '../../../src/call/once.ts'

/** Returns a function that creates a thing with the next number. */
function counting(): () => Promise<{ number: number }> {
  let number = 0
  return async () => ({ number: ++number })
}

test('concurrent and later callers share one creation, until its value is forgotten or refreshed', async () => {
  const [once, create] = [new Once<{ number: number }>(), counting()]
  const ensure = async (): Promise<number> => (await once.ensure('a', create)).number
  expect([...(await Promise.all([ensure(), ensure()])), await ensure()]).toEqual([1, 1, 1])
  once.forget('a')
  expect(await ensure()).toBe(2)
  await once.refresh('a', create)
  expect(once.get('a')).toEqual({ number: 3 })
})

test('the next caller repeats a creation that has failed', async () => {
  const once = new Once<true>()
  await expect(once.ensure('a', () => Promise.reject(new Error('refused')))).rejects.toThrow('refused')
  expect(await once.ensure('a', async () => true)).toBe(true)
})

test('a creation that is under way still counts after `forget`, but not after `discard`', async () => {
  const [once, create] = [new Once<{ number: number }>(), counting()]
  const creations = [once.ensure('forgotten', create), once.ensure('discarded', create)]
  once.forget('forgotten')
  once.discard('discarded')
  await Promise.all(creations)
  expect([once.get('forgotten'), once.get('discarded')]).toEqual([{ number: 1 }, undefined])
})
