import { mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { expect, onTestFinished, test } from 'vitest'
import { clearIfAbandoned, markAbandoned } from '../../../../src/platform/disk/abandoned.ts'

test("an abandoned directory moves the node's files aside, and leaves those of the application", async () => {
  const directory = mkdtempSync(join(tmpdir(), 'troupe-abandoned-'))
  onTestFinished(() => rmSync(directory, { recursive: true }))
  const own = ['charter', 'charter.copy', 'log-00000001']
  for (const name of [...own, 'app.sqlite']) writeFileSync(join(directory, name), '')
  clearIfAbandoned(directory)
  expect(readdirSync(directory)).toHaveLength(4)
  await markAbandoned(directory)
  clearIfAbandoned(directory)
  const [aside = '', ...left] = readdirSync(directory).sort()
  expect(left).toEqual(['app.sqlite'])
  expect(readdirSync(join(directory, aside)).sort()).toEqual(own)
})
