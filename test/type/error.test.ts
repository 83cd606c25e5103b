import { expect, expectTypeOf, test } from 'vitest'
import { type ErrorCode, isTroupeError, TroupeError } from '../../src/entry/index.ts'

const error: unknown = new TroupeError('CONFLICT', 'taken')

test('the code of an error narrows its details', () => {
  expect(error instanceof TroupeError).toBe(true)
  if (isTroupeError(error, 'CONFLICT')) expectTypeOf(error.details.revision).toEqualTypeOf<bigint | undefined>()
  if (isTroupeError(error) && error.code === 'OUTCOME_UNKNOWN') expectTypeOf(error.details.operationId).toBeString()
  if (error instanceof TroupeError && error.code === 'VALIDATION') expectTypeOf(error.details.issues).toBeArray()
  if (isTroupeError(error, 'FENCED', 'TIMEOUT') && error.code === 'FENCED')
    expectTypeOf(error.details.token).toEqualTypeOf<bigint | undefined>()
})

test('programs that were written for untyped details still compile', () => {
  class OwnError extends TroupeError {
    readonly own = 1
  }
  const either = error as TroupeError | string
  const coded = <Code extends ErrorCode>(code: Code): Code | undefined =>
    isTroupeError(error, code) ? error.code : undefined
  if (isTroupeError(error, 'CONFLICT')) expectTypeOf(error.details.other).toBeUnknown()
  if (isTroupeError(error)) expectTypeOf(error.details.revision).toBeUnknown()
  if (isTroupeError(error, 'VALIDATION')) expectTypeOf(error.details.issues as { message: string }[]).toBeArray()
  if (!isTroupeError(either)) expectTypeOf(either).toBeString()
  if (!(either instanceof TroupeError)) expectTypeOf(either).toBeString()
  const answerOf = <Answer>(given: Answer | TroupeError): (Answer | 0)[] => [
    isTroupeError(given) ? 0 : given,
    given instanceof TroupeError ? 0 : given,
  ]
  expect(answerOf(1)).toEqual([1, 1])
  if (error instanceof OwnError) expectTypeOf(error.own).toBeNumber()
  expect(coded('CONFLICT')).toBe('CONFLICT')
})

test('an error always has the details that its type does not call optional', () => {
  expect(new TroupeError('OUTCOME_UNKNOWN', '').details).toEqual({ operationId: expect.any(String) })
  expect(new TroupeError('VALIDATION', '').details).toEqual({ issues: [] })
  expect(new TroupeError('DEADLOCK', '').details).toEqual({ cycle: [] })
})
