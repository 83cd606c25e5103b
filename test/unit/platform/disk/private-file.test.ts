import processes from 'node:child_process'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test, vi } from 'vitest'
import { makeDirectory } from '../../../../src/platform/disk/make-directory.ts'
import { writePrivateFile } from '../../../../src/platform/disk/private-file.ts'

test('on Windows, new directories and secret files lose the rights that they have inherited', () => {
  const parent = mkdtempSync(join(tmpdir(), 'troupe-private-'))
  const [directory, file] = [join(parent, 'data'), join(parent, 'key')]
  onTestFinished(() => {
    vi.restoreAllMocks()
    vi.unstubAllGlobals()
    syncBuiltinESMExports()
    rmSync(parent, { recursive: true })
  })
  const stdout = '"pc\\ann","S-1-5-21-7"\r\n'
  const run = vi
    .spyOn(processes, 'spawnSync')
    .mockReturnValue({ stdout, stderr: '', output: [], pid: 1, status: 0, signal: null })
  syncBuiltinESMExports()
  vi.spyOn(process, 'platform', 'get').mockReturnValue('win32')
  vi.stubGlobal(Symbol.for('troupe.windows-user'), undefined)
  makeDirectory(directory)
  writePrivateFile(file, 'secret')
  const grants = (rights: string): string[] => ['3-4', '5-18', '5-32-544', '5-21-7'].map((id) => `*S-1-${id}:${rights}`)
  expect(run.mock.calls.filter(([program]) => program.endsWith('icacls.exe')).map(([, words]) => words)).toEqual([
    [directory, '/inheritance:r', '/grant:r', ...grants('(OI)(CI)F')],
    [file, '/inheritance:r', '/grant:r', ...grants('F')],
  ])
  expect(readFileSync(file, 'utf8')).toBe('secret')
})
