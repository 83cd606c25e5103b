import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, openSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, expect, onTestFinished, test } from 'vitest'
import { endAll, main, OsProcess } from './os-process.ts'

afterEach(endAll)

/** A device on which every write fails with ENOSPC. */
const FULL = '/dev/full'

test('a command whose output does not fit on the disk reports it and fails', async () => {
  const child = spawn(process.execPath, [main, '--help'], { stdio: ['ignore', openSync(FULL, 'w'), 'pipe'] })
  let complaint = ''
  child.stderr?.on('data', (text) => (complaint += text))
  expect(await once(child, 'close')).toEqual([1, null])
  expect(complaint).toBe('troupe: standard output cannot be written (ENOSPC): the output is incomplete\n')
})

test('a command fails if its file takes only a part of the last piece of output', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'troupe-output-'))
  onTestFinished(() => rmSync(folder, { recursive: true }))
  const words = ['-c', 'ulimit -f 1; "$0" "$1" --help > "$2"', process.execPath, main, join(folder, 'help')]
  expect(await new OsProcess('sh', words, { NODE_DISABLE_COMPILE_CACHE: '1' }).ended).toMatchObject({
    code: 1,
    stderr: 'troupe: standard output cannot be written (EFBIG): the output is incomplete\n',
  })
})

test('if a command prints into a closed pipe, it ends without an error message, with the exit code for a broken pipe', async () => {
  const child = spawn(process.execPath, [main, '--help'], { stdio: ['ignore', 'pipe', 'pipe'] })
  let complaint = ''
  child.stderr.on('data', (text) => (complaint += text))
  child.stdout.destroy()
  expect(await once(child, 'close')).toEqual([141, null])
  expect(complaint).toBe('')
})

test('an error message that cannot be written does not change the exit code', async () => {
  const child = spawn(process.execPath, [main, 'map', 'gte'], { stdio: ['ignore', 'ignore', openSync(FULL, 'w')] })
  expect(await once(child, 'close')).toEqual([2, null])
})

test('a node starts although TROUPE_CONNECT, a variable for clients, is set', async () => {
  const node = new OsProcess(process.execPath, [main, 'start', '--listen', '127.0.0.1:0'], {
    TROUPE_CONNECT: '127.0.0.1:7401',
  })
  await node.says('listens on')
  expect(await node.end('SIGTERM')).toMatchObject({ code: 0 })
})
