import { describe, expect, test } from 'vitest'
import { defineQueue } from '../../../../../src/api/message/queue.ts'
import { json, safeLines } from '../../../../../src/tool/cli/terminal/text.ts'
import { FakeTerminal } from '../fake-terminal.ts'

/** A name that clears the screen, forges a row, and reverses the rest of the line. */
const EVIL = 'ann\u001b[2J\n1.2\tbob\u009b\u202e'

test('when `troupe` prints a list, it shows control characters of stored data as text, so that each item has one line', async () => {
  const terminal = new FakeTerminal()
  const { troupe } = terminal
  await troupe.queue(defineQueue('q')).send(EVIL, { key: EVIL })
  await troupe.schedule(defineQueue<string>('q'), 'daily', { every: 1e9 }, { value: EVIL })
  await troupe.lock('l', { value: EVIL })
  await terminal.run(['map', 'set', 'm', EVIL, EVIL])
  await terminal.run(['topic', 'publish', 't', EVIL, '--key', EVIL])
  const lines = [
    ['queue peek q', 1],
    ['schedules', 2],
    ['locks', 2],
    ['map scan m', 1],
    ['topic tail t --from earliest --limit 1', 1],
    ['queue work q --limit 1', 1],
  ] as const
  for (const [line, count] of lines) {
    const code = await terminal.run(line)
    const text = terminal.out.join('\n')
    const isShown = text.includes('ann\\u001b[2J\\n1.2\\tbob\\u009b\\u202e')
    expect([line, code, text.split('\n').length, isShown]).toEqual([line, 0, count, true])
  }
})

describe('one value', () => {
  test('`troupe` writes a value unchanged to a file, and to a terminal without control characters other than tabs and line feeds', async () => {
    const terminal = new FakeTerminal()
    await terminal.run(['map', 'set', 'm', 'k', EVIL])
    await terminal.run('map get m k')
    expect(terminal.out).toEqual([EVIL])
    expect(safeLines(EVIL)).toBe('ann\\u001b[2J\n1.2\tbob\\u009b\\u202e')
  })

  test('a value printed as JSON has no control characters, and can be read back', () => {
    expect(json({ [EVIL]: EVIL })).toMatch(/^[ -~]+$/)
    expect(JSON.parse(json({ [EVIL]: EVIL }))).toEqual({ [EVIL]: EVIL })
  })
})
