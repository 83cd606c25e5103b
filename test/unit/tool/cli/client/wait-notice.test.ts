import { expect, onTestFinished, test, vi } from 'vitest'
import { WaitNotice } from '../../../../../src/tool/cli/client/wait-notice.ts'
import type { Command } from '../../../../../src/tool/cli/line/command.ts'
import { parseCommandLine } from '../../../../../src/tool/cli/line/command-line.ts'
import { FakeTerminal } from '../fake-terminal.ts'

/** Lets `each` happen once a second for ten minutes, and returns the lines of progress. */
async function linesOf(drawsProgress: boolean, each: (notice: WaitNotice, second: number) => void): Promise<string[]> {
  vi.useFakeTimers()
  onTestFinished(() => void vi.useRealTimers())
  const terminal = Object.assign(new FakeTerminal(), { drawsProgress })
  let second = 0
  const command = {
    name: 'copy',
    parameters: [],
    flags: {},
    get awaitsFirst() {
      return `part ${second}`
    },
  } as unknown as Command
  const notice = new WaitNotice(command, parseCommandLine(command, []), terminal)
  for (; second < 600; second++) {
    each(notice, second)
    await vi.advanceTimersByTimeAsync(1000)
  }
  notice.end()
  return [...terminal.progress, ...terminal.errors]
}

const progress = ({ terminal }: WaitNotice, second: number): void => terminal.printProgress(`${second} copied`)

test('ten minutes of progress are six lines in a file, and none of them says that the command waits', async () => {
  expect(await linesOf(false, progress)).toEqual([0, 5, 20, 65, 200, 500].map((second) => `${second} copied`))
})

test('a terminal gets each step of the progress', async () => {
  expect(await linesOf(true, progress)).toHaveLength(600)
})

test('a wait whose reason keeps changing is six lines in a file', async () => {
  expect(await linesOf(false, () => {})).toHaveLength(6)
})
