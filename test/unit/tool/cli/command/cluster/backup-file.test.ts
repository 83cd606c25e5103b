import { appendFileSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, expect, test } from 'vitest'
import { type BackupBlock, FORMAT } from '../../../../../../src/native/client/backup/format.ts'
import { openBackupFile } from '../../../../../../src/tool/cli/command/cluster/backup-file.ts'

const HEADER: BackupBlock = {
  type: 'header',
  format: FORMAT,
  backup: 1,
  cluster: 'c',
  savedAt: '',
  shards: 1,
  level: 1,
}
const ENDING: BackupBlock = { type: 'ending', parts: [0] }
let directory: string
let path: string

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'troupe-backup-file-'))
  path = join(directory, 'nightly')
  writeFileSync(path, 'the good backup')
})
afterEach(() => rmSync(directory, { recursive: true }))

test('a second backup to the same file is refused while the first runs, and continues it after its interruption', async () => {
  const first = await openBackupFile(path)
  await first.write(HEADER)
  await expect(openBackupFile(path)).rejects.toMatchObject({ code: 'CONFLICT' })
  await first.close()
  const second = await openBackupFile(path)
  expect(second.from).toMatchObject({ header: { backup: 1 } })
  await second.write(ENDING)
  await second.finish()
  await second.close()
  expect(readdirSync(directory)).toEqual(['nightly'])
})

test('a backup whose file was changed by another program does not replace the good one', async () => {
  const target = await openBackupFile(path)
  await target.write(HEADER)
  appendFileSync(`${path}.partial`, 'bytes of another program')
  await target.write(ENDING)
  await expect(target.finish()).rejects.toMatchObject({ code: 'DATA_DAMAGED' })
  await target.close()
  expect(readFileSync(path, 'utf8')).toBe('the good backup')
})

test('a backup that cannot make its lock writes a file of its own, and leaves nothing after an interruption', async () => {
  writeFileSync(`${path}.lock`, '')
  const [one, other] = [await openBackupFile(path), await openBackupFile(path)]
  for (const target of [one, other]) await target.write(HEADER)
  await other.close()
  await one.write(ENDING)
  await one.finish()
  expect(readdirSync(directory)).toEqual(['nightly', 'nightly.lock'])
})
