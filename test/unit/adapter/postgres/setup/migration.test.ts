import { createHash } from 'node:crypto'
import { expect, test } from 'vitest'
import { VERSIONS } from '../../../../../src/adapter/postgres/setup/migration.ts'
import { RELEASED } from '../../../../adapter/postgres-released.ts'

const DIGESTS = ['f7fe79e330467d58', '573f0ad92a90a621', '1ff633a7299bf0cd']

test('the SQL of released versions of the tables never changes, because no database runs it again', () => {
  const digests = RELEASED.map((text) => createHash('sha256').update(text).digest('hex').slice(0, 16))
  expect(digests).toEqual(DIGESTS)
})

/** Matches the definition of a function. */
const FUNCTION = /CREATE (?:OR REPLACE )?FUNCTION .*?\$\$.*?\$\$;/gs

test.each([1, 2, 3])('version %i differs from its release only by comments and deleted functions', (version) => {
  const present = VERSIONS[version - 1] ?? ''
  const released = RELEASED[version - 1] ?? ''
  const otherLines = (sql: string) => sql.replaceAll(FUNCTION, '').match(/^(?!--).+/gm)
  expect(otherLines(present)).toEqual(otherLines(released))
  expect(present.match(FUNCTION)?.filter((definition) => !released.includes(definition))).toEqual([])
})
