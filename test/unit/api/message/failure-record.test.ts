import * as fc from 'fast-check'
import { describe, expect, test } from 'vitest'
import { decodeFailure, encodeFailure } from '../../../../src/api/message/failure-record.ts'

const shown = (thrown: unknown) => decodeFailure(encodeFailure(thrown))

describe('a failure record', () => {
  test('a failure record says whether undefined, null, a string, a number or a symbol was thrown', () => {
    expect(shown(undefined)).toEqual({ name: 'undefined', message: 'undefined' })
    expect(shown(null)).toEqual({ name: 'null', message: 'null' })
    expect(shown('broken')).toEqual({ name: 'string', message: 'broken' })
    expect(shown(Symbol('s'))).toEqual({ name: 'symbol', message: 'Symbol(s)' })
  })

  test('a failure record has the class, message, code and causes of an error, even if the causes form a cycle', () => {
    const error = Object.assign(new TypeError('outer', { cause: new Error('inner') }), { code: 'E_X' })
    expect(shown(error)).toMatchObject({ name: 'TypeError', message: 'outer', code: 'E_X', causes: ['Error: inner'] })
    const cycle = new Error('cycle')
    cycle.cause = cycle
    expect(shown(cycle)?.causes?.length).toBe(4)
    const looped: Record<string, unknown> = { a: 1 }
    looped.self = looped
    expect(shown(looped)?.message).toContain('seen above')
  })

  test('a failure record has the errors within an AggregateError, even if that is a cause', () => {
    const several = new AggregateError([new TypeError('a'), 'b'], 'several')
    expect(shown(several)).toMatchObject({ name: 'AggregateError', errors: ['TypeError: a', 'string: b'] })
    expect(shown(new Error('outer', { cause: several }))?.causes).toEqual(['AggregateError: several; TypeError: a; b'])
    const many = new AggregateError(Array.from({ length: 500 }, () => new Error('日'.repeat(300))))
    expect(shown(many)?.errors).toHaveLength(4)
  })

  test('a failure record has both errors of a SuppressedError', () => {
    const both = new SuppressedError(new TypeError('closing'), new RangeError('working'))
    expect(shown(both)?.errors).toEqual(['RangeError: working', 'TypeError: closing'])
  })

  test('if an error has a list that is too long for a failure record, the record has the first elements of the list', () => {
    const issues = Array.from({ length: 500 }, (_, at) => ({ message: `number ${at} is no text`, path: ['list', at] }))
    const record = shown(Object.assign(new Error('does not fit'), { details: { issues } }))
    expect(record).toMatchObject({ message: 'does not fit', issues: issues.slice(0, 16) })
  })

  test('a failure record is readable and has at most 4 KiB, whatever was thrown', async () => {
    const hostile = new Proxy(
      {},
      {
        get: () => {
          throw new Error('no')
        },
      },
    )
    const anything = fc.oneof(
      fc.anything(),
      fc.constantFrom('text', 'ä\0', '日🎉', '\ud800').map((text) => new Error(text.repeat(3000))),
      fc.constant(hostile),
    )
    await fc.assert(
      fc.property(anything, (thrown) => {
        const bytes = encodeFailure(thrown)
        expect(bytes.length).toBeLessThanOrEqual(4096)
        expect(typeof decodeFailure(bytes)?.message).toBe('string')
      }),
    )
  })
})
