import { expect, test } from 'vitest'
import type { Database, Statement, Values } from '../../../../../src/adapter/postgres/connection/database.ts'
import { numbersArray } from '../../../../../src/adapter/postgres/connection/encoding.ts'
import { PostgresLine } from '../../../../../src/adapter/postgres/part/line.ts'
import { Calls } from '../../../../../src/adapter/shared/calls.ts'

test('a ticket that a blocked commit keeps locked holds up no turn on another map', async () => {
  const calls = new Calls()
  const attempt = (_: Statement, [, terms]: Values): Promise<unknown> =>
    terms instanceof Uint8Array && Buffer.compare(terms, numbersArray([0])) === 0
      ? new Promise(() => {})
      : Promise.resolve([{ ahead: 0 }])
  const line = new PostgresLine({ calls, attempt } as unknown as Database)
  const reserve = (map: string) => line.reserve([{ map, key: 'a', isWritten: true }], 1000, calls.closing)
  const blocked = await reserve('accounts')
  blocked?.release()
  expect(await reserve('others')).toBeDefined()
})
