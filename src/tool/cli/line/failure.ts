/** Turns an error into a command's exit code and a message with a remedy. */

import { ERROR_CODES, isTroupeError, type TroupeError } from '../../../base/error.ts'
import { exitCodeOf } from '../../../platform/engine/engine.ts'
import { OutputError } from '../terminal/output.ts'
import { json } from '../terminal/text.ts'
import { UsageError } from './command-line.ts'

/** The exit codes of commands. The function `exitCodeOf` has those of a failed node. */
export const EXIT = { done: 0, failed: 1, usage: 2 } as const

const USAGE_CODES = ['INVALID_ARGUMENT', 'ADDRESS_INVALID', 'INSECURE'] as const
/** The error codes after which a command has the same exit code as a node. */
const NODE_CODES = ['DISK_FAILED', 'DATA_DAMAGED', 'INTERNAL'] as const
/** The commands that move keys between shards. */
const MOVING_COMMANDS: ReadonlySet<string | undefined> = new Set(['split', 'merge', 'resize', 'place'])

export interface Failure {
  readonly exitCode: number
  /** The message for standard error; empty when there is no message. */
  readonly text: string
}

/**
 * Describes how a command has failed.
 *
 * @param command the name of the command that failed, if it was recognised
 */
export function describeFailure(error: unknown, asJson: boolean, command?: string): Failure {
  if (error instanceof OutputError) {
    return { exitCode: error.exitCode, text: error.isReaderGone ? '' : `troupe: ${error.message}` }
  }
  const facts = factsOf(error, command)
  const { exitCode, ...shown } = facts
  if (asJson) return { exitCode, text: json({ error: shown }) }
  const operation = typeof facts.details?.operationId === 'string' ? `\n  operation: ${facts.details.operationId}` : ''
  return { exitCode, text: `troupe: ${facts.code}: ${facts.message}\n  ${facts.remedy}${operation}` }
}

interface Facts {
  readonly exitCode: number
  readonly code: string
  readonly message: string
  readonly remedy: string
  readonly details?: Readonly<Record<string, unknown>>
}

function factsOf(error: unknown, command: string | undefined): Facts {
  if (error instanceof UsageError) {
    return { exitCode: EXIT.usage, code: 'USAGE', message: error.message, remedy: seeHelp(error.command) }
  }
  if (isTroupeError(error)) {
    const { code, message, details } = error
    return { exitCode: exitOf(error), code, message, remedy: remedyOf(error, command), details }
  }
  const message = error instanceof Error ? (error.stack ?? error.message) : String(error)
  return { exitCode: exitCodeOf(error), code: 'INTERNAL', message, remedy: ERROR_CODES.INTERNAL.meaning }
}

function exitOf(error: TroupeError): number {
  if (isTroupeError(error, ...USAGE_CODES)) return EXIT.usage
  return isTroupeError(error, ...NODE_CODES) ? exitCodeOf(error) : EXIT.failed
}

/** Whether the general remedy of the code is about other things than this error, such as revisions or queues. */
function isMisleading({ code, details }: TroupeError, command: string | undefined): boolean {
  if (code === 'CONFLICT') return details.revision === undefined
  if (code === 'FULL' || code === 'TOO_LARGE') return MOVING_COMMANDS.has(command)
  return code === 'NOT_FOUND' || details.workflow !== undefined
}

function remedyOf(error: TroupeError, command: string | undefined): string {
  const { code } = error
  if (code === 'INVALID_ARGUMENT' || isMisleading(error, command)) return seeHelp(command)
  if (code === 'UNREACHABLE') {
    return `Start a cluster with 'troupe dev', or set --connect or TROUPE_CONNECT to the addresses of its nodes.`
  }
  return ERROR_CODES[code].meaning
}

function seeHelp(command: string | undefined): string {
  return `See 'troupe ${command === undefined ? '' : `${command} `}--help'.`
}
