import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { expect, test } from 'vitest'
import { CAMPAIGNS } from '../../scripts/campaign/table.mjs'
import { textOf } from '../guide/blocks.ts'
import { root } from '../process/os-process.ts'

function isChecked(promise: string): boolean {
  const [, campaign = '', file] = /(?:campaign `([\w-]+)`|`(test\/\S+\.test\.ts)`)$/.exec(promise) ?? []
  return file === undefined ? campaign in CAMPAIGNS : existsSync(join(root, file))
}

test('each promise in docs/acceptance.md names a test or a campaign that exists', () => {
  const promises = textOf('docs/acceptance.md').match(/^- .*(\n {2}.*)*/gm) ?? []
  expect(promises).not.toEqual([])
  expect(promises.filter((promise) => !isChecked(promise))).toEqual([])
})
