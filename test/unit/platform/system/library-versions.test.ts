import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { pathToFileURL } from 'node:url'
import { expect, onTestFinished, test, vi } from 'vitest'
import { checkVersion, SUPPORTED } from '../../../../src/platform/system/library-versions.ts'

function warningsOf(version: string): string[] {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  mkdirSync(join(folder, 'node_modules/pg'), { recursive: true })
  writeFileSync(join(folder, 'node_modules/pg/package.json'), `{ "version": "${version}" }`)
  const emit = vi.spyOn(process, 'emit').mockReturnThis()
  checkVersion('pg', pathToFileURL(join(folder, 'lib/app.js')).href)
  const warnings = emit.mock.calls.map(([, warning]) => String(warning))
  emit.mockRestore()
  return warnings
}

test.each(['7.18.2', '8.9.0', '9.0.0-beta.1', '10.0.0'])(
  'the warning of pg %s has the range and the remedy',
  (version) => {
    const words = `pg >=8.11.0 <9, found ${version}: run \`npm install "pg@>=8.11.0 <9"\``
    expect(warningsOf(version)).toEqual([expect.stringContaining(words)])
  },
)

test.each(['8.11.0', '8.100.1', '8.12.0-rc.1', 'next', '"'])('the version %s gives no warning', (version) => {
  expect(warningsOf(version)).toEqual([])
})

test('package.json names each library without a range, and the guide names its first version', () => {
  const read = (path: string): string => readFileSync(new URL(`../../../../${path}`, import.meta.url), 'utf8')
  const { peerDependencies, peerDependenciesMeta } = JSON.parse(read('package.json'))
  // Without hoisting, pnpm gives Troupe's types only the declared packages.
  const peers = [...Object.keys(SUPPORTED), '@types/express-session', '@types/pg'].sort()
  expect([peerDependencies, Object.keys(peerDependenciesMeta)]).toEqual([undefined, peers])
  for (const [name, [first]] of Object.entries(SUPPORTED))
    expect(read('docs/reference/start/tools.md')).toContain(`| \`${name}\` | ${first} `)
})
