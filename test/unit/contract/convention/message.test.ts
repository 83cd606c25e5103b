import { expect, test } from 'vitest'
import { messageId } from '../../../../src/contract/convention/message.ts'

test.each([0, 99_999_999, 100_000_000, 100_000_007, 1_798_272_000_000_042, Number.MAX_SAFE_INTEGER])(
  'the id of message %d has its shard and all its digits',
  (number) => {
    expect(messageId(3, number)).toBe(`3.${number}`)
  },
)
