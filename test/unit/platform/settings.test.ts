/** Settings as people write them. */

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { homedir, tmpdir } from 'node:os'
import { join, resolve } from 'node:path'
import { afterAll, expect, onTestFinished, test, vi } from 'vitest'
import { secretOf } from '../../../src/platform/network/secret-file.ts'
import { checkEnvironment, readSettings } from '../../../src/platform/settings.ts'
import { cleanEnvironment } from '../../../src/platform/system/variables.ts'
import { Log } from '../../../src/telemetry/log/log.ts'

const scratch = mkdtempSync(join(tmpdir(), 'troupe-settings-'))
afterAll(() => rmSync(scratch, { recursive: true, force: true }))

const SECRET = 's'.repeat(32)
const CLEAN = {
  TROUPE_DATA_DIR: 'my data',
  TROUPE_SHARDS: '4',
  TROUPE_JOIN: '127.0.0.1:7400',
  TROUPE_BACKUP: 'b?every=2h',
}

function changed(name: (name: string) => string, value: (value: string) => string): Record<string, string> {
  return Object.fromEntries(Object.entries(CLEAN).map(([each, text]) => [name(each), value(text)]))
}

function warningsOf(options: Parameters<typeof readSettings>[0]): unknown[] {
  const codes: unknown[] = []
  checkEnvironment(readSettings(options, {}), new Log({ wallTime: () => 0 }, ({ code }) => codes.push(code)))
  return codes
}

test.each(['\ufeff*', '\ufeff\n*', '\ufeff# a comment\n*', '\n  *', '\ufeffexport *', '* '])(
  'a variable counts if its name is written as %j',
  (form) => {
    const environment = changed((name) => form.replace('*', name), String)
    expect(readSettings({}, environment)).toEqual(readSettings({}, CLEAN))
  },
)

test.each(['"*"', "'*'", ' * ', '*\r', '* # a comment', '"*" # a "comment"\r'])(
  'a value counts if it is written as %j',
  (form) => {
    const environment = changed(String, (value) => form.replace('*', value))
    expect(readSettings({}, environment)).toEqual(readSettings({}, CLEAN))
  },
)

test('a variable in a comment does not count, and a clean name comes before another', () => {
  expect(readSettings({}, { '\ufeff# TROUPE_DATA_DIR': 'a' }).dataDir).toBeUndefined()
  expect(readSettings({}, { TROUPE_SHARDS: '2', '\ufeffTROUPE_SHARDS': '3' }).shards).toBe(2)
})

test('the variables of other programs stay as they are', () => {
  const environment = { '\ufeffPORT': '"80"', PS1: '~ # ' }
  expect(cleanEnvironment(environment)).toEqual(environment)
})

test('a path that begins with ~ is in the home folder, in a variable and in the code', () => {
  const paths = { dataDir: join(homedir(), 'a'), backup: { target: `${homedir()}/b`, key: `${homedir()}/c` } }
  expect(readSettings({}, { TROUPE_DATA_DIR: '"~/a"', TROUPE_BACKUP: '~/b?key=~/c' })).toMatchObject(paths)
  expect(readSettings({ dataDir: '~/a', backup: '~/b?key=~/c' }, {})).toMatchObject(paths)
  expect(readSettings({ dataDir: '~a' }, {}).dataDir).toBe(resolve('~a'))
})

test('a folder that an earlier version has made from a value with a comment keeps its data', () => {
  const dataDir = join(scratch, 'data # a comment')
  mkdirSync(dataDir)
  expect(readSettings({}, { TROUPE_DATA_DIR: dataDir }).dataDir).toBe(dataDir)
})

test.each([`"${SECRET}"`, `${SECRET}\r`, ` ${SECRET}`, `${SECRET} # a comment`])(
  'the secret %j keeps each character, and gets a warning',
  (secret) => {
    expect(readSettings({}, { '\ufeffTROUPE_SECRET': secret }).secret).toBe(secret)
    expect([warningsOf({ secret }), warningsOf({ secret: SECRET })]).toEqual([['SECRET_UNUSUAL'], []])
  },
)

test.each([SECRET, `//${SECRET.replaceAll(' ', '+')}`, `a#${SECRET}`])(
  'the file of the secret may have blank lines around %j',
  (secret) => {
    const secretFile = join(scratch, 'secret')
    writeFileSync(secretFile, `\ufeff\r\n \r\n${secret}\r\n\r\n`)
    expect(new TextDecoder().decode(secretOf({ secret: undefined, secretFile }))).toBe(secret)
  },
)

test.each([
  [1, `# staging\n${SECRET}`],
  [1, `\ufeff#the secret of the cluster in staging\r\n${SECRET}`],
  [1, `${'#'.repeat(40)}\n${SECRET}`],
  [1, `${SECRET} # staging`],
  [3, `${SECRET}\n\n  # the secret of the cluster in staging`],
  [1, `; the secret of the cluster in staging\n${SECRET}`],
  [2, `${SECRET}\n// the secret of the cluster in staging`],
  [1, `${'-'.repeat(40)}\n${SECRET}`],
  [2, `${SECRET}\n/${'*'.repeat(40)}/`],
])('a comment in line %i of the file of the secret is refused: %j', (line, text) => {
  const secretFile = join(scratch, 'secret')
  writeFileSync(secretFile, text)
  expect(() => warningsOf({ secretFile })).toThrow(`line ${line} of ${secretFile} has a comment: remove it`)
})

test.each(['Disk #2', 'Disk # 2/b', '$HOME/b', '"b', '“b”'])('the new path %s is refused', (path) => {
  vi.stubEnv('TROUPE_BACKUP', `${path}?key=k`)
  onTestFinished(() => void vi.unstubAllEnvs())
  expect(() => warningsOf({})).toThrow(/TROUPE_BACKUP`? must be a path without quotes/)
})

test('a folder with an unusual name is used once it exists', () => {
  const target = join(scratch, 'Disk #2')
  mkdirSync(target)
  vi.stubEnv('TROUPE_BACKUP', `${target}?key=k`)
  onTestFinished(() => void vi.unstubAllEnvs())
  expect(readSettings({}, process.env).backup).toMatchObject({ target, key: 'k' })
  expect(warningsOf({})).toEqual([])
})

test('a variable that has only a comment is not set', () => {
  expect(readSettings({}, { TROUPE_DATA_DIR: ' # none yet' }).dataDir).toBeUndefined()
})

test('a file of variables in UTF-16 is refused', () => {
  vi.stubEnv('\ufffd\ufffdT', '1')
  onTestFinished(() => void vi.unstubAllEnvs())
  expect(() => warningsOf({})).toThrow('must be saved as UTF-8')
})
