import { expect, test } from 'vitest'
import { backupProblems } from '../../../../../src/tool/server/diagnosis/backup.ts'

test('a backup is late after two intervals and a minute', () => {
  const codesAt = (ageMs: number): readonly string[] => {
    const backup = { target: '/backups', everyMs: 10_000, isRestoring: false, last: { name: 'one', bytes: 1, ageMs } }
    return backupProblems({ backup, members: [] }).map(({ code }) => code)
  }
  expect([80_000, 80_001].map(codesAt)).toEqual([[], ['BACKUP_LATE']])
})
