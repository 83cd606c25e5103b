import { expect, test } from 'vitest'
import type { Statement, Values } from '../../../../../src/adapter/postgres/connection/database.ts'
import type { PostgresParts } from '../../../../../src/adapter/postgres/part/parts.ts'
import { Settling } from '../../../../../src/adapter/postgres/write/settling.ts'
import { Calls } from '../../../../../src/adapter/shared/calls.ts'

/** The place of the first number in an encoded array. */
const FIRST = 24

test('if two deliveries of one message are acknowledged at the same time, only the acknowledgement of the later delivery is accepted', async () => {
  const [id, former, present] = [7n, 1n, 2n]
  // Like the function `acknowledge_free`, this returns the ids of messages whose first token is the present one.
  const attempt = async (_: Statement, [, , tokens]: Values): Promise<object[]> =>
    (tokens as Buffer).readBigInt64BE(FIRST) === present ? [{ ids: `{${id}}` }] : [{ ids: '{}' }]
  const parts = { database: { calls: new Calls(), attempt }, notifier: { notify: () => {} }, own: {} }
  const settling = new Settling(parts as unknown as PostgresParts)
  const settled = [former, present].map((token) => settling.acknowledge('q', { id, token }, {}))
  const ends = await Promise.allSettled(settled)
  expect(ends).toMatchObject([{ status: 'rejected', reason: { code: 'FENCED' } }, { status: 'fulfilled' }])
})
