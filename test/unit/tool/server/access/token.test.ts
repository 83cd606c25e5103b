import { expect, test, vi } from 'vitest'
import { makeToken, readToken } from '../../../../../src/tool/server/access/token.ts'
import { signer } from '../../../../../src/tool/telemetry/signer.ts'

const keyOf = (text: string): Uint8Array => new TextEncoder().encode(text)

test('the signature of a token is verified once, and its expiry at each use', () => {
  const present = signer(keyOf('tea'))
  const isSigned = vi.spyOn(present, 'isSigned')
  const token = makeToken({ grants: ['read'], until: 1000 }, present)
  for (const now of [0, 999]) expect(readToken(token, present, now).grants).toEqual([{ right: 'read' }])
  expect(isSigned).toHaveBeenCalledTimes(1)
  expect(() => readToken(token, present, 1000)).toThrow('the token has expired')
})

test('a verified token is refused after a change of the secret, and its claims with another signature always are', () => {
  const former = signer(keyOf('tea'))
  const token = makeToken({ grants: ['read'] }, former)
  readToken(token, former, 0)
  const present = signer(keyOf('coffee'))
  expect(() => readToken(token, present, 0)).toThrow('another cluster')
  expect(() => readToken(makeToken({ grants: ['read'] }, present), former, 0)).toThrow('another cluster')
})

test('a server remembers at most 1,000 tokens, and no refused one', () => {
  const present = signer(keyOf('tea'))
  expect(() => readToken('a.b', present, 0)).toThrow('another cluster')
  expect(present.verified.size).toBe(0)
  for (let at = 0; at < 1100; at++) readToken(makeToken({ name: `n${at}`, grants: [] }, present), present, 0)
  expect(present.verified.size).toBe(1000)
})
