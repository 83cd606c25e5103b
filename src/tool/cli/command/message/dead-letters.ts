/** The options of commands that work through dead letters, with their progress and their end by Ctrl-C. */

import { type DeadLetterOptions, type DeadLetterProgress, REASONS } from '../../../../api/message/queue/dead-letters.ts'
import { callOptions } from '../../client/client-command.ts'
import type { Terminal } from '../../line/command.ts'
import type { CommandLine, Flags } from '../../line/command-line.ts'
import { defined } from '../../line/command-line.ts'
import { EXIT } from '../../line/failure.ts'
import type { Result } from '../../line/result.ts'
import { headersOf } from '../../line/value.ts'

const REPORT_MS = 1000

export const DEAD_LETTER_FLAGS: Flags = {
  reason: { value: 'REASON', help: `only dead letters with this reason: ${REASONS.join(', ')}` },
  error: { value: 'TEXT', help: 'only those whose last error contains this text' },
  key: { value: 'KEY', help: 'only those with this key' },
  header: { value: 'NAME=TEXT', help: 'only those with this header; may be repeated' },
  'died-after': { value: 'TIME', help: 'only those that died at this time or later, such as 2031-12-24T18:00Z' },
  'died-before': { value: 'TIME', help: 'only those that died before this time' },
  limit: { value: 'N', help: 'at most N; default all' },
  'dry-run': { help: 'change nothing, and print how many dead letters match' },
}

export const DEAD_LETTER_NOTE = `Progress is on standard error. Ctrl-C stops the command. Each dead letter is then
either done or unchanged, and the same command continues with the rest.`

/** Runs `work` on dead letters, prints its progress, and returns the number of dead letters that it has changed. */
export async function workThrough(
  line: CommandLine,
  terminal: Terminal,
  done: 'redriven' | 'moved' | 'removed',
  work: (options: DeadLetterOptions) => Promise<number>,
): Promise<Result> {
  const signal = terminal.interruption()
  let reportAt = Date.now() + REPORT_MS
  let last: DeadLetterProgress | undefined
  const onProgress = (progress: DeadLetterProgress): void => {
    last = progress
    if (Date.now() < reportAt) return
    reportAt = Date.now() + REPORT_MS
    terminal.printError(`${progress.examined} of ${progress.total} dead letters examined, ${progress.changed} ${done}`)
  }
  try {
    const count = await work({ ...selectionOf(line), signal, onProgress })
    const word = line.has('dry-run') ? 'matched' : done
    return { json: { [word]: count }, text: `${count} ${word}` }
  } catch (error) {
    if (!signal.aborted || error !== signal.reason) throw error
    const count = last?.changed ?? 0
    return { json: { [done]: count, isStopped: true }, text: `stopped: ${count} ${done}`, exitCode: EXIT.failed }
  }
}

function selectionOf(line: CommandLine): DeadLetterOptions {
  const selection = defined({
    reason: line.choice('reason', REASONS),
    error: line.text('error'),
    key: line.text('key'),
    diedAfter: line.time('died-after'),
    diedBefore: line.time('died-before'),
    limit: line.count('limit'),
    dryRun: line.has('dry-run') || undefined,
  })
  return { ...callOptions(line), ...headersOf(line), ...selection }
}
