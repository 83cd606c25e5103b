import { expect, test } from 'vitest'
import { defineQueue } from '../../../../src/entry/index.ts'
import { FakeTerminal } from './fake-terminal.ts'

test('`troupe queue send` refuses options that could only lose messages, and JSON that is too deep', async () => {
  const terminal = new FakeTerminal()
  terminal.stdin = '1\n2\n'
  expect(await terminal.run('queue send numbers --lines --deduplicate same')).not.toBe(0)
  expect(await terminal.run('queue send numbers 1 --delay 1h --ttl 1m')).not.toBe(0)
  await terminal.run(`queue send numbers ${'['.repeat(1000)} --json-value`)
  expect(terminal.errors.at(-1)).toContain('128 levels')
  expect(await terminal.troupe.cluster.queues()).toEqual([])
})

test('`troupe queue peek` says when it prints only the first messages', async () => {
  const terminal = new FakeTerminal()
  await terminal.troupe.queue(defineQueue('numbers')).sendAll(Array.from({ length: 101 }, (_, at) => at))
  await terminal.run('queue peek numbers')
  expect([terminal.out.length, terminal.errors]).toEqual([100, [expect.stringContaining('only the first 100')]])
})
