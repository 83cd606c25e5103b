import { afterAll, expect, test } from 'vitest'
import { endAll, root } from '../process/os-process.ts'
import { Project } from './project.ts'

afterAll(endAll)

test('the package passes the checks of `npm run release:check`', async () => {
  const { stdout } = await new Project(root).run('node scripts/release.mjs')
  expect(stdout).toContain('passes all checks. Nothing was published.')
})
