/**
 * A program that makes the calls of the simulated workload `accounts` on real nodes, until it gets SIGTERM:
 * `teller.mjs NAME FILE ADDRESS,ADDRESS,… START`. It appends each event to the file before it goes on, so that a kill
 * loses none. START is the time of the monotonic clock, in milliseconds, from which all programs count.
 */

import { openSync, writeSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { open } from 'troupe'

const LANES = 3
/** The calls of all lanes begin at multiples of this time, so that they overlap. */
const TURN_MS = 50
/** Porcupine needs memory for the square of the calls on one book. */
const BOOK_MS = 10_000

/** @type {typeof import('../workload/accounts/teller.ts')} */
const { Teller } = await import(new URL('../../dist/workload/accounts/teller.js', import.meta.url).href)

const [name = '', path = '', addresses = '', start = ''] = process.argv.slice(2)
const file = openSync(path, 'a')
const now = () => Number(process.hrtime.bigint()) / 1e6 - Number(start)
const ending = new AbortController()
process.on('SIGTERM', () => ending.abort())

const troupe = await open({ connect: addresses.split(',') })
const teller = new Teller({
  troupe,
  name,
  random: { next: Math.random, below: (limit) => Math.floor(Math.random() * limit) },
  timeout: 10_000,
  now,
  book: () => Math.floor(now() / BOOK_MS),
  record: (event) => void writeSync(file, `${JSON.stringify(event)}\n`),
})
const worker = teller.work(new AbortController().signal)
console.log('working')

await Promise.all(
  Array.from({ length: LANES }, async () => {
    while (!ending.signal.aborted) {
      await teller.act()
      await sleep(TURN_MS - (now() % TURN_MS))
    }
  }),
)
await worker.drain()
await troupe.close()
