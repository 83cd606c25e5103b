import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterEach, expect, test } from 'vitest'
import { endAll, freePorts, OsProcess } from './os-process.ts'

const KILLER = fileURLToPath(new URL('./killer.mjs', import.meta.url))

const directory = mkdtempSync(join(tmpdir(), 'troupe-poison-'))
afterEach(async () => {
  await endAll()
  rmSync(directory, { recursive: true, force: true })
})

function start(options: object, task: 'send' | 'work' | 'serve'): OsProcess {
  return new OsProcess(process.execPath, [KILLER, JSON.stringify(options), task])
}

/**
 * Starts the worker's process again after its handler has killed it, five times. Resolves with the output of the last
 * process.
 */
async function outlive(options: object): Promise<string> {
  for (const task of ['send', 'work', 'work', 'work', 'work'] as const) {
    const { signal, stdout, stderr } = await start(options, task).ended
    expect({ signal, stdout, stderr }).toMatchObject({ signal: 'SIGKILL' })
  }
  const last = start(options, 'work')
  await last.says('done: harmless at attempt 1')
  return last.stdout
}

test('a message whose handler kills its own node becomes a dead letter after its last attempt, and then the next message of its key is handled', async () => {
  expect(await outlive({ dataDir: join(directory, 'alone') })).toContain('dead: poison after 2')
})

test('a message whose handler kills one of three nodes becomes a dead letter after its last attempt', async () => {
  const addresses = (await freePorts(3)).map((port) => `127.0.0.1:${port}`)
  const [worker, ...others] = addresses.map((listen, at) => {
    return { listen, join: addresses, dataDir: join(directory, `${at}`) }
  })
  for (const options of others) start(options, 'serve')
  expect(await outlive(worker ?? {})).toContain('dead: poison after 2')
})
