import { createHash } from 'node:crypto'
import { expect, test } from 'vitest'
import { VERSIONS } from '../../../../../src/adapter/postgres/setup/migration.ts'

const RELEASED = ['f7fe79e330467d58', '573f0ad92a90a621', '1ff633a7299bf0cd']

test('the SQL of released versions of the tables never changes, because no database runs it again', () => {
  const digests = VERSIONS.map((text) => createHash('sha256').update(text).digest('hex').slice(0, 16))
  expect(digests.slice(0, RELEASED.length)).toEqual(RELEASED)
})
