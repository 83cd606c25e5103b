/** The plain programs beside the command line: `node script.mjs TASK ADDRESS NAME [ARGUMENT]`. */

import { readFileSync } from 'node:fs'

const [task, address = '', name = '', argument = ''] = process.argv.slice(2)
/** @type {typeof import('../../../src/entry/index.ts')} */
const { defineMap, defineQueue, defineTopic, open } = await import(
  new URL('../../../bundle/index.js', import.meta.url).href
)
const troupe = await open({ connect: [address] })
const lines = []

if (task === 'get') lines.push((await troupe.map(defineMap(name)).get(argument))?.value)
if (task === 'export') for await (const { key, value } of troupe.map(defineMap(name)).scan()) lines.push({ key, value })
if (task === 'import') {
  const records = readFileSync(argument, 'utf8').trimEnd().split('\n')
  const entries = records.map((line) => JSON.parse(line))
  while (entries.length > 0)
    await troupe.map(defineMap(name)).setMany(entries.splice(0, 1000).map(({ key, value }) => [key, value]))
}
if (task === 'work') {
  const acknowledged = []
  for await (const message of troupe.queue(defineQueue(name)).receive({ prefetch: 32 })) {
    acknowledged.push(message.acknowledge())
    if (lines.push({ id: message.id, value: message.value }) < Number(argument)) continue
    await Promise.all(acknowledged)
    break
  }
}
if (task === 'tail') {
  for await (const { records } of troupe.topic(defineTopic(name)).subscribe({ from: 'earliest' }))
    if (lines.push(...records.map(({ key, value }) => ({ key, value }))) >= Number(argument)) break
}
process.stdout.write(lines.map((line) => `${JSON.stringify(line)}\n`).join(''))
await troupe.close()
