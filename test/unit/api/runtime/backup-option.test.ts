import { expect, test } from 'vitest'
import { parseOptions } from '../../../../src/api/runtime/options.ts'

test('a folder alone gives an hourly backup for a day, and no restoration', () => {
  const expected = { target: 'C:\\My backups', everyMs: 3_600_000, keep: undefined, restores: false }
  expect(parseOptions({ backup: 'C:\\My backups' }).backup).toMatchObject(expected)
})

test('a retention in time becomes a number of backups', () => {
  const { backup } = parseOptions(
    {},
    { TROUPE_BACKUP: 's3://bucket/shop/?every=1h30m&retention=7d&restore=automatic\r' },
  )
  expect(backup).toMatchObject({ target: 's3://bucket/shop', everyMs: 5_400_000, keep: 112, restores: true })
})

test.each([
  ['', /a folder or an S3 address/],
  ['gs://bucket', /a folder or an S3 address/],
  ['s3:/bucket', /a folder or an S3 address/],
  ['/backups&every=1h', /put '\?' before/],
  ['/backups?evry=1h', /did you mean 'every'/],
  ['/backups?every=60', /from '1s' to '30d'.*got '60'/],
  ['/backups?every=31d', /from '1s' to '30d'/],
  ['/backups?maxBackups=0', /1 to 10000/],
  ['/backups?every=1s&retention=1d', /1 to 10000 backups, not 86400: shorten it/],
  ['/backups?maxBackups=1&maxBackups=2', /twice/],
  ['/backups?key=', /is empty/],
  ['/backups?restore=yes', /'automatic', 'copy' or 'manual'/],
  ['/backups?restore=automatic&recipient=age1abc', /without a key/],
  ['/backups?restore=copy&recipient=age1abc', /restore=copy.*without a key/],
  ['/backups?region=eu-west-1', /only for S3/],
  ['s3://bucket?endpoint=localhost:9000', /a URL such as/],
  ['s3://bucket?addressing=host', /'path' or 'virtual', got 'host'/],
  ['s3://bucket?credentials=AKIAIOSFODNN7EXAMPLE', /a prefix of variables/],
  ['/backups?credentials=BACKUP', /only for S3/],
])("the option '%s' is refused with its rule", (backup, message) => {
  expect(() => parseOptions({ backup })).toThrow(message)
})

test.each([
  's3://user:hid/den@bucket',
  's3://bucket?endpoint=https://user:hid/den@host',
  's3://bucket?secret=hid/den',
  's3://bucket?credentials=user:hid/den',
  '/backups?key=AGE-SECRET-KEY-1hid/den',
])("the error for '%s' does not quote the secret", (backup) => {
  const error = { code: 'INVALID_ARGUMENT', message: expect.not.stringContaining('hid/den') }
  expect(() => parseOptions({ backup })).toThrow(expect.objectContaining(error))
})
