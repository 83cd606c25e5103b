import { existsSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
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
await troupe.cluster.setLogLevel('actor', 'error')
await actor.call.hide()
await troupe.close()
const afterwards = () => block(400)
afterwards()

function block(ms) {
  // Count processor time, because a thread that only waits for a processor causes no warning.
  const ranMs = () => (process.threadCpuUsage().user + process.threadCpuUsage().system) / 1000
  const end = ranMs() + ms
  while (ranMs() < end);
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

/** Writes a program that is watched, and returns the file. */
function watched(code: string): string {
  const path = join(directory, 'watched.mjs')
  writeFileSync(
    path,
    `import { execSync } from 'node:child_process'
    import { existsSync } from 'node:fs'
    import { setTimeout as sleep } from 'node:timers/promises'
    import { defineQueue, memoryDriver, open } from 'troupe'
    const jobs = (await open({ driver: memoryDriver() })).queue(defineQueue('jobs'))
    jobs.work(({ value }) => {
      while (!existsSync(value));
    })
    // The warning about this handler shows that the watchdog runs.
    await jobs.request(process.argv[2], { timeout: 600_000 })
    await sleep(200)
    ${code}`,
  )
  return path
}

async function afterFirstWarning(program: OsProcess): Promise<void> {
  await until(() => /EVENT_LOOP_BLOCKED.*\n/.test(program.stderr))
  program.stderr = ''
  writeFileSync(join(directory, 'go'), '')
}

test.each([
  ['process.exit', 'process.exit()'],
  ['a signal to itself', "process.kill(process.pid, 'SIGTERM')"],
])('a process that ends by %s after a long call into the system waits for no debugger', async (_, end) => {
  const program = new OsProcess(process.execPath, [watched(`execSync('sleep 1'); ${end}`), join(directory, 'go')])
  await afterFirstWarning(program)
  expect((await program.ended).stderr).not.toContain('debugger')
})

test.runIf(existsSync('/proc/self/schedstat'))(
  'a function that only waits for the processor is not reported',
  async () => {
    // The main thread gets the lowest priority, beside a busy loop on its processor. Its work takes a few milliseconds.
    const file = watched(`
    const [, cpu] = /list: (\\d+)/.exec(execSync('taskset -cp ' + process.pid))
    const { spawn } = await import('node:child_process')
    const busy = spawn('taskset', ['-c', cpu, 'sh', '-c', 'while :; do :; done'])
    execSync('taskset -cp ' + cpu + ' ' + process.pid)
    ;(await import('node:os')).setPriority(19)
    await sleep(200)
    const count = () => {
      for (let at = 0, sum = 0; at < 10_000_000; at++) sum ^= at
    }
    for (let round = 0; round < 5; round++) await new Promise((done) => setTimeout(() => done(count()), 100))
    busy.kill()
    process.exit()`)
    const program = new OsProcess(process.execPath, [file, join(directory, 'go')], {}, { terminal: true })
    await afterFirstWarning(program)
    const { code, stderr } = await program.ended
    expect(code).toBe(0)
    expect(stderr).not.toContain('in Timeout')
  },
)
