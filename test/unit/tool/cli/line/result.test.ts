import { expect, test } from 'vitest'
import { parseCommandLine } from '../../../../../src/tool/cli/line/command-line.ts'
import {
  closing,
  failed,
  forPeople,
  listing,
  printResult,
  type Result,
} from '../../../../../src/tool/cli/line/result.ts'

async function printed(result: Result, ...words: string[]): Promise<readonly string[]> {
  const lines: string[] = []
  const line = parseCommandLine({ name: 'test', parameters: [], flags: { json: { help: '' } } }, words)
  await printResult(result, line, {
    print: async (text) => void lines.push(...[text].flat()),
    printError: (text) => lines.push(`error: ${text}`),
  })
  return lines
}

test.each<[string, Result, readonly string[], readonly string[]]>([
  ['a document', { json: [1n], text: ['a', 'b'], note: 'c' }, ['a', 'b', 'error: c'], ['["1"]']],
  ['a list', listing([1, 2], 'none', [['N', 'M']]), ['N  M'], ['1', '2']],
  ['an empty list', listing([], 'none', [['N', 'M']]), ['none'], []],
  ['a heading', forPeople('heading'), ['heading'], []],
  ['a result without JSON', { text: 'done' }, ['done'], ['done']],
  ['a failure', failed('missing'), ['error: missing'], ['error: missing']],
])('%s is printed as text for people, and with --json for programs', async (_, result, text, json) => {
  expect(await printed(result)).toEqual(text)
  expect(await printed(result, '--json')).toEqual(json)
})

test('--json does not make the text', async () => {
  const text = (): never => expect.unreachable()
  expect(await printed({ json: 1, text }, '--json')).toEqual(['1'])
})

test('a client is closed only after its result is printed, also if the printing fails', async () => {
  const events: string[] = []
  const open = async () => ({ close: async () => void events.push('closed') })
  const print = async (): Promise<void> => {
    for await (const { text } of closing(open, () => ({ text: 'printed' }))) {
      events.push(String(text))
      throw new Error('the pipe is closed')
    }
  }
  await expect(print()).rejects.toThrow('the pipe is closed')
  expect(events).toEqual(['printed', 'closed'])
})
