import { describe, expect, test } from 'vitest'
import { nearestName, refuseUnknownOptions, shown, unknownName } from '../../../src/base/argument.ts'

const KNOWN = new Set(['timeout', 'signal', 'ifRevision'])

describe('refuseUnknownOptions', () => {
  test('refuseUnknownOptions accepts known options, even if their value is undefined', () => {
    expect(() => refuseUnknownOptions('map.set', { timeout: 1, signal: undefined }, KNOWN)).not.toThrow()
  })

  test('the error about an unknown option names the call, the option and the nearest known name', () => {
    const attempt = (): void => refuseUnknownOptions('map.set', { timout: 1 }, KNOWN)
    expect(attempt).toThrow("map.set has no option 'timout'; did you mean 'timeout'?")
  })

  test('options that are not an object are refused', () => {
    for (const bad of [null, 'text', 7]) {
      expect(() => refuseUnknownOptions('map.set', bad as unknown as object, KNOWN)).toThrow(
        'the options of map.set must be an object',
      )
    }
  })
})

describe('nearestName', () => {
  test('nearestName finds a name with a few wrong letters, in upper or lower case', () => {
    expect(nearestName('ifrevison', KNOWN)).toBe('ifRevision')
    expect(nearestName('singal', KNOWN)).toBe('signal')
  })

  test('if no known name is similar, the error lists all known names', () => {
    expect(nearestName('durability', KNOWN)).toBeUndefined()
    expect(unknownName('no option', 'durability', KNOWN)).toContain('known: timeout, signal, ifRevision')
  })
})

describe('a value in an error message', () => {
  test('a long value in an error message is cut, and stays on one line', () => {
    expect(shown('a\nb')).toBe("'a\\nb'")
    expect(shown('x'.repeat(1000))).toBe(`'${'x'.repeat(64)}…' (1000 characters)`)
    expect(shown(10n ** 1000n)).toBe('a huge bigint')
  })

  test('an error message names only the type of an object, so that it shows no secret', () => {
    const values = [{ secret: 'x' }, ['x'], [], new Date(), new Error('x'), Promise.resolve(1), () => 'x', Symbol('x')]
    const texts = [
      'an object',
      'an array',
      'an empty array',
      'a Date',
      'an Error',
      'a Promise',
      'a function',
      'a symbol',
    ]
    expect(values.map(shown)).toEqual(texts)
  })

  test('a duration in the place of the options is refused, and the error message names its type', () => {
    expect(() => refuseUnknownOptions('set', Temporal.Duration.from({ seconds: 5 }), new Set(['ttl']))).toThrow(
      'the options of set must be a plain object, got a Temporal.Duration',
    )
  })

  test('an object whose properties throw does not break the error message about it', () => {
    const { proxy, revoke } = Proxy.revocable({}, {})
    revoke()
    const throwing = {
      get [Symbol.toStringTag](): string {
        throw new Error('no')
      },
    }
    expect([proxy, throwing, Object.create(null)].map(shown)).toEqual(['an object', 'an object', 'an object'])
  })
})
