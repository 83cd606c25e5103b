/** The source uses the words of the field. */

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { filesBelow } from '../guide/blocks.ts'
import { root } from '../process/os-process.ts'

/** Each term, and the private words that it replaces. The exceptions are stored or released names. */
const TERMS = {
  timeout: /(?<!@\.)[pP]atience|PATIEN/,
  'retry delay': /AGAIN_MS|\bAGAIN\b/,
  expiry: /\bNO_END\b|key's end\b/,
  renewer: /[dD]eput[yi]/,
  'follow-up': /errand/i,
  manifest: /charter(?![\\'`$])/i,
  'local socket': /Door|(a|the|its) door\b/,
  pipeline: /\bwaves?\b/i,
  'handover note': /beque(st|ath)/i,
  'fencing token':
    /(?<![.`/]|async | {2})\bwarrant\b(?!\??: )|(?<!troupe\/)warrants|warranted|Warrant(?!Options|Scope)|WARRANT/,
  ephemeral: /\b[tT]ied\b|(?<!\bis)Tied|\bTies\b/,
  successor: /\bheir|Heir/,
  health: /attendance/i,
  // A turn belongs to the event loop or to a transaction, as the glossary says.
  epoch: /RestoreTurn|NO_TURN|\btype Turn =/,
  permit: /RunTurn|\bTurn\b.*solitude/,
  'lane entry': /\bTurn</,
  activation: /isInTurn|\.endTurn\(/,
  'time slice or page': /(?<!get) turn\(\):|\.turn\(\)/,
  'cursor or rank': /\bturn = 0\b|[tT]urns?\+\+|\+\+this\.#\w*[tT]urn/,
  'a name that says which mark or sessions': /(class|interface|type) (Marks?|Sessions)\b/,
}

const sources = ['src', 'docs/decisions']
  .flatMap((folder) => filesBelow(folder))
  .filter((file) => /\.(ts|md)$/.test(file))
  .map((file) => ({ file, text: readFileSync(join(root, file), 'utf8') }))

test.each(Object.entries(TERMS))('the source and the decisions use %s instead of %s', (_, replaced) => {
  expect(sources.filter(({ text }) => replaced.test(text)).map(({ file }) => file)).toEqual([])
})

test('at most two classes have the same name', () => {
  const names = sources.flatMap(({ text }): string[] => text.match(/^(export )?(abstract )?class \w+/gm) ?? [])
  const sorted = names.map((name) => name.replace(/.* /, '')).sort()
  expect(sorted.filter((name, at) => name === sorted[at + 2])).toEqual([])
})
