import { expect, test } from 'vitest'
import { OutputError } from '../../../../src/tool/cli/terminal/output.ts'

test.each(['EPIPE', 'EOF'])('a pipe that is closed with %s gives the exit code 141 on every system', (code) => {
  expect(new OutputError(Object.assign(new Error('write'), { code })).exitCode).toBe(141)
})
