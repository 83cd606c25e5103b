/** Windows treats open files differently. test/process/system runs these tests under Wine. */

import { once } from 'node:events'
import fs, { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Worker } from 'node:worker_threads'
import { afterEach, beforeEach, describe, expect, test, vi } from 'vitest'
import { Notes } from '../../../../src/native/client/queue/notes.ts'
import { FolderStore } from '../../../../src/platform/backup/folder.ts'
import { type DirectoryDisk, openDirectory } from '../../../../src/platform/disk/disk.ts'
import { openNoteFile } from '../../../../src/platform/disk/note-file.ts'
import { RealClock, RealScheduler } from '../../../../src/platform/system/clock.ts'

let directory: string
let disk: DirectoryDisk
beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'troupe-files-'))
  disk = openDirectory(directory)
  for (const name of ['a', 'b']) writeFileSync(join(directory, name), name)
})
afterEach(() => {
  vi.restoreAllMocks()
  syncBuiltinESMExports()
  disk.close()
  rmSync(directory, { recursive: true })
})

const contents = (): string[] => disk.list().map((name) => `${name}: ${readFileSync(join(directory, name), 'utf8')}`)

test('a file is replaced while a reader keeps its former content', () => {
  const reader = disk.open('a')
  disk.rename('b', 'a')
  expect([contents(), Buffer.from(reader.read(0, 1)).toString()]).toEqual([['a: b'], 'a'])
  reader.close()
})

test('the name of a deleted file is free while the file is still open', () => {
  const reader = disk.open('a')
  disk.remove('a')
  expect(disk.list()).toEqual(['b'])
  disk.open('a', 0).close()
  reader.close()
  expect(contents()).toEqual(['a: ', 'b: b'])
})

test('after a crash during a replacement, each file has its old or its new content', () => {
  disk.close()
  for (const name of ['a.troupe-aside', 'c.troupe-aside', 'd.1.troupe-deleted'])
    writeFileSync(join(directory, name), 'old')
  disk = openDirectory(directory)
  expect(contents()).toEqual(['a: a', 'b: b', 'c: old'])
  expect(readdirSync(directory).join()).not.toContain('troupe')
})

test('the system syncs the directory', () => {
  const sync = vi.spyOn(fs, 'fsyncSync')
  syncBuiltinESMExports()
  disk.syncDirectory()
  expect(sync).toHaveReturnedTimes(1)
})

test('the notes can be opened twice, and each closes its file once', () => {
  const clock = new RealClock()
  const files = [1, 2].flatMap(() => openNoteFile(directory, () => {}) ?? [])
  const all = files.map((file) => new Notes(file, { clock, scheduler: new RealScheduler(clock) }))
  const close = vi.spyOn(fs, 'closeSync')
  syncBuiltinESMExports()
  for (const notes of [...all, ...all]) notes.close()
  expect(close).toHaveBeenCalledTimes(2)
})

describe.runIf(process.platform === 'win32')('on Windows', { tags: 'other-system' }, () => {
  const backups = (): FolderStore =>
    new FolderStore(directory, (_, request) => request({ signal: new AbortController().signal, moved: () => {} }))
  test.each<[string, () => unknown, string[]]>([
    ['renaming', () => disk.rename('a', 'b'), ['b: a']],
    ['replacing', () => disk.rename('b', 'a'), ['a: b']],
    ['deleting', () => disk.remove('a'), ['b: b']],
    ['opening', () => disk.open('a').close(), ['a: a', 'b: b']],
    ['deleting a backup', () => backups().remove('a'), ['b: b']],
  ])('%s waits for a virus scanner that has the file open', async (_, change, expected) => {
    const code = `const { parentPort, workerData } = require('node:worker_threads'), fs = require('node:fs')
      setTimeout(fs.closeSync, 200, fs.openSync(workerData, 0x10000000))
      parentPort.postMessage('open')`
    await once(new Worker(code, { eval: true, workerData: join(directory, 'a') }), 'message')
    await change()
    expect(contents()).toEqual(expected)
  })
})
