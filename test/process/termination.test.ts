/** `SIGTERM` in a program without `handleSignals`. */

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { afterEach, expect, test } from 'vitest'
import { endAll, OsProcess } from './os-process.ts'

const PROGRAM = fileURLToPath(new URL('./terminated.mjs', import.meta.url))
const directory = mkdtempSync(join(tmpdir(), 'troupe-termination-'))
afterEach(async () => {
  await endAll()
  rmSync(directory, { recursive: true, force: true })
})

function start(kind: string, twist: string, options: object = {}): OsProcess {
  return new OsProcess(process.execPath, [PROGRAM, JSON.stringify({ shards: 1, ...options }), kind, twist])
}

async function ready(twist: string): Promise<OsProcess> {
  const program = start('job', twist)
  await program.says('ready')
  return program
}

test.each(['job', 'batch', 'timer'])('a %s that runs at each of four deploys loses nothing', async (kind) => {
  for (const twist of ['first', 'again', 'again', 'again', 'again']) {
    const program = start(kind, twist, { dataDir: join(directory, kind) })
    await program.says('began 1', 30_000)
    const { signal, stderr } = await program.end('SIGTERM')
    expect({ signal, stderr }).toEqual({
      signal: 'SIGTERM',
      stderr: expect.not.stringMatching(/CRASH|lost its program/),
    })
  }
})

test('Troupe does nothing while the program has a listener, and acts once that is gone', async () => {
  const program = await ready('listener')
  expect(program.stdout).toContain('ready with 1 and 0 listeners')
  program.kill('SIGTERM')
  await program.says('heard, and ending: false')
  expect(await program.end('SIGTERM')).toMatchObject({
    signal: 'SIGTERM',
    stdout: expect.stringContaining('gave back'),
  })
})

test('a library that counts listeners runs its hooks, and then Troupe gives the work back', async () => {
  const ended = await (await ready('library')).end('SIGTERM')
  expect(ended).toMatchObject({ signal: 'SIGTERM', stdout: expect.stringContaining('cleaned up\ngave back') })
})

test('two Troupes share one listener, and a closed one has none', async () => {
  const program = await ready('two')
  expect(program.stdout).toContain('ready with 1 and 0 listeners')
  expect(await program.end('SIGTERM')).toMatchObject({ signal: 'SIGTERM' })
  expect((await ready('closed')).stdout).toContain('ready with 0 and 0 listeners')
})
