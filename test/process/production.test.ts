import { afterEach, expect, test } from 'vitest'
import { endAll, main, OsProcess, troupe } from './os-process.ts'

afterEach(endAll)

test('in production, `troupe start` keeps its data in memory only if it is told to', async () => {
  const [words, environment] = [['start', '--listen', '127.0.0.1:0'], { NODE_ENV: 'production' }]
  const refused = await troupe(words, environment)
  expect(refused.stderr).toContain('TROUPE_DURABILITY=memory')
  expect(refused.code).not.toBe(0)
  await new OsProcess(process.execPath, [main, ...words, '--durability', 'memory'], environment).says('listens on')
})
