/** The former names of options keep working, but nothing teaches them. */

import { expect, test } from 'vitest'
import { documents, filesBelow, textOf } from '../guide/blocks.ts'

const FORMER_NAMES = [
  /\b(waitForCluster|takeOverAfter|electionTimeout|heartbeat|maxStaleness|sample|keep|period|history)Ms\b/,
  /TROUPE_\w+_MS\b|-(after|timeout|heartbeat)-ms\b|troupe (bench|drill).* --seconds|virtualSeconds:/,
  /\bkeep(=|: |\\?`)|\b(expires|heartbeat): |retention: \{|history: \{ (age|count|bytes)|rate: \{ messages/,
]
/** These describe earlier versions, the internals, or all that the types allow. */
const EXEMPT = /^CHANGELOG|^docs\/(decisions|reference\/(api|durations|operate\/upgrade))|node_modules/

function formerNamesIn(file: string, text: string): readonly string[] {
  return FORMER_NAMES.flatMap((name) => name.exec(text)?.[0] ?? []).map((name) => `${file}: ${name}`)
}

test('the manual and the examples use no former name of an option', () => {
  const examples = filesBelow('examples').filter((file) => /\.([cm]?[jt]s|py|ya?ml|tpl)$/.test(file))
  const files = [...documents, ...examples].filter((file) => !EXEMPT.test(file))
  expect(files.flatMap((file) => formerNamesIn(file, textOf(file)))).toEqual([])
})

test('no message in the source quotes a former name of an option', { tags: 'long' }, () => {
  const quotesIn = (file: string) =>
    textOf(file)
      .replace(/^ *(\/\/|\/?\*).*/gm, '')
      .match(/`[^`$\n]+`/g) ?? []
  const sources = filesBelow('src').filter((file) => file.endsWith('.ts'))
  expect(sources.flatMap((file) => formerNamesIn(file, quotesIn(file).join('\n')))).toEqual([])
})
