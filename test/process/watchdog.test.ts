import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { endAll, OsProcess, root, until } from './os-process.ts'

/** A folder within the package, so that the program can import `troupe` by name. */
const scratch = join(root, 'temp', 'process')
let directory: string
beforeEach(() => {
  mkdirSync(scratch, { recursive: true })
  directory = mkdtempSync(join(scratch, 'watchdog-'))
})
afterEach(async () => {
  await endAll()
  rmSync(directory, { recursive: true, force: true })
})

/** A program with several handlers. Each blocks the event loop until its own file exists. */
const APPLICATION = `
import { existsSync } from 'node:fs'
import { setTimeout as sleep } from 'node:timers/promises'
import { defineActor, defineQueue, open } from 'troupe'
function compute(file) {
  while (!existsSync(file));
}
const shop = defineActor('shop', {
  state: () => 0,
  handlers: {
    price: (_self, file) => compute(file),
    order: async (self, file) => {
      await self.ref.toString()
      compute(file)
    },
    pay: () => void Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 1000),
    hide: () => block(400),
    count: () => block(300),
  },
})
const troupe = await open()
const work = ({ value }) => compute(value)
const worker = troupe.queue(defineQueue('jobs')).work(work)
await troupe.queue(defineQueue('jobs')).request(process.argv[5], { timeout: 600_000 })
await worker.drain()
const actor = await troupe.spawn(shop)
await actor.with({ timeout: Infinity }).call.price(process.argv[2])
await actor.with({ timeout: Infinity }).call.order(process.argv[3])
while (!existsSync(process.argv[4])) await actor.call.pay()
while (!existsSync(process.argv[6])) await actor.call.count().then(() => sleep(120))
await troupe.setLogLevel('actor', 'error')
await actor.call.hide()
await troupe.close()
const afterwards = () => block(400)
afterwards()

function block(ms) {
  const end = performance.now() + ms
  while (performance.now() < end);
}
`

test('the log names a handler that blocks the event loop, even after an await, or in a function of Node', async () => {
  const path = join(directory, 'application.mjs')
  writeFileSync(path, APPLICATION)
  const [first = '', second = '', third = '', message = '', short = ''] = ['1', '2', '3', '4', '5'].map((name) =>
    join(directory, name),
  )
  const program = new OsProcess(process.execPath, [path, first, second, third, message, short])
  const line = (handler: string, at: number): RegExp =>
    new RegExp(`EVENT_LOOP_BLOCKED.* shop \\S+ blocks the event loop in ${handler} \\(file:.*application.mjs:${at}:`)
  await until(() => /EVENT_LOOP_BLOCKED.* a function blocks the event loop in work \(file:/.test(program.stderr))
  writeFileSync(message, '')
  await until(() => line('price', 11).test(program.stderr))
  writeFileSync(first, '')
  await until(() => line('order', 14).test(program.stderr))
  writeFileSync(second, '')
  await until(() => line('pay', 16).test(program.stderr))
  writeFileSync(third, '')
  // This handler blocks for only 300 ms. It is called again and again, because a busy machine may delay the watchdog.
  await until(() => line('count', 18).test(program.stderr))
  writeFileSync(short, '')
  const { code, stderr } = await program.ended
  expect(code).toBe(0)
  // Expect no further warning, because the log level of actors is `error` now, and nobody waits for the event loop
  // after `close`.
  expect(stderr.split('count (file:').at(-1)).not.toContain('EVENT_LOOP_BLOCKED')
})
