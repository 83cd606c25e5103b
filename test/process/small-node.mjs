/**
 * One of several nodes that store values of 2 kB together. It reads all of them back, and prints the most memory that it
 * has used. A refusal ends it.
 */

import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { setFlagsFromString } from 'node:v8'
import { defineMap, open } from 'troupe'

const [options = '{}', ...numbers] = process.argv.slice(2)
const [count = 0, nodes = 1, place = 0] = numbers.map(Number)
// The test's limit is for this thread. It would replace the lower one of the engine's thread.
setFlagsFromString('--max-semi-space-size=0')
const troupe = await open(JSON.parse(options))
/** The most megabytes without the pages of files, and these pages at that time. The system drops them when it likes. */
let most = { peak: 0, files: 0 }
let highest = 0
function look() {
  // On Linux, `maxRSS` begins with the peak of the parent process.
  const status = process.platform === 'linux' ? readFileSync('/proc/self/status', 'utf8') : ''
  /** @type {(field: string, otherwise: number) => number} */
  const megabytes = (field, otherwise) =>
    Math.ceil(Number(status.match(`${field}:\\s*(\\d+)`)?.[1] ?? otherwise) / 1024)
  const mark = megabytes('VmHWM', process.resourceUsage().maxRSS)
  const [peak, files] = [mark > highest ? mark : megabytes('VmRSS', 0), megabytes('RssFile', 0)]
  highest = mark
  if (peak - files > most.peak - most.files) most = { peak, files }
}
const looking = setInterval(look, 100)
const documents = troupe.map(defineMap('documents'))
/** @type {(key: string) => string} */
const documentOf = (key) => key.padEnd(2000, '.')
let next = place
const write = async () => {
  while (next < count) {
    const key = `${next}`
    next += nodes
    await documents.set(key, documentOf(key), { timeout: 180_000 })
  }
}
await Promise.all(Array.from({ length: 100 }, write))
await troupe.barrier('written', nodes).arrive({ timeout: '1h' })
let read = 0
for await (const { key, value } of documents.scan({ timeout: 180_000 })) if (value === documentOf(key)) read++
assert.equal(read, count)
await troupe.barrier('read', nodes).arrive({ timeout: '1h' })
look()
clearInterval(looking)
console.log(JSON.stringify(most))
