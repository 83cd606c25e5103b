/**
 * Fails if a type of a release no longer accepts what it accepted, or no longer yields what it yielded. It compiles
 * probes of the release's API reports against the types in `bundle`.
 */

import { existsSync, readFileSync } from 'node:fs'
import { basename, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { CONTRADICTED, GROWTH, UNCHECKED } from './allowed.mjs'
import { findBreaks } from './compile.mjs'
import { filesOf, RELEASES } from './releases.mjs'

const root = fileURLToPath(new URL('../../', import.meta.url))
const REPORTS = 'test/golden/api'

const entries = Object.entries(RELEASES).flatMap(([version, commit]) => {
  const reports = filesOf(commit, [REPORTS])
  const shared = namesIn(reports.get(`${REPORTS}/index.api.md`) ?? '', /(?<=^export (?:interface|type|class) )\w+/gm)
  return [...reports].map(([path, report]) => {
    const entry = basename(path, '.api.md')
    const module = entry === 'index' ? 'troupe' : `troupe/${entry}`
    const types = join(root, `bundle/types/${entry}.d.ts`)
    const loose = namesIn(existsSync(types) ? readFileSync(types, 'utf8') : '', /(?<=\bExact)[A-Z]\w+/g)
    return { version, report, module, loose, shared }
  })
})

const breaks = findBreaks(entries, GROWTH, join(root, 'temp/released-types')).filter(isNew)
for (const { version, module, claim, reason } of breaks)
  console.error(`${module} breaks a promise of ${version}: ${claim}\n  ${reason}`)
if (breaks.length > 0) {
  console.error(
    'If a result or an interface that only Troupe implements has grown, list it in scripts/released/allowed.mjs.',
  )
  process.exitCode = 1
}

/** @param {{ version: string, claim: string }} broken */
function isNew({ version, claim }) {
  const [subject = ''] = claim.split(/[ <(]/)
  const versions = Object.keys(RELEASES)
  const isContradicted = versions.slice(versions.indexOf(version)).some((each) => CONTRADICTED[each]?.has(subject))
  return !isContradicted && !UNCHECKED.has(subject)
}

/**
 * @param {string} text
 * @param {RegExp} pattern
 */
function namesIn(text, pattern) {
  return [...new Set(text.match(pattern))]
}
