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
/** The error codes whose general remedy is about nodes. */
const ENGINE_CODES: ReadonlySet<string> = new Set([
  'UNREACHABLE',
  'UNAUTHENTICATED',
  'FORBIDDEN',
  'ADDRESS_INVALID',
  'VERSION_SKEW',
  'NO_QUORUM',
])
const ENGINE_HELP =
  "Check the engine, and its address in --engine or TROUPE_ENGINE. 'troupe --help' describes the form."

export interface Failure {
  readonly exitCode: number
  /** The message for standard error; empty when there is no message. */
  readonly text: string
}

/**
 * Describes how a command has failed.
 *
 * @param command the name of the command that failed, if it was recognised
 * @param isOnEngine whether the command has used another engine than Troupe's own
 */
export function describeFailure(error: unknown, asJson: boolean, command?: string, isOnEngine = false): Failure {
  if (error instanceof OutputError) {
    return { exitCode: error.exitCode, text: error.isReaderGone ? '' : `troupe: ${error.message}` }
  }
  const facts = factsOf(error, command, isOnEngine)
  const { exitCode, ...shown } = facts
  if (asJson) return { exitCode, text: withoutLogins(json({ error: shown })) }
  const operation = typeof facts.details?.operationId === 'string' ? `\n  operation: ${facts.details.operationId}` : ''
  return { exitCode, text: withoutLogins(`troupe: ${facts.code}: ${facts.message}\n  ${facts.remedy}${operation}`) }
}

/** Hides the login and the query of addresses, because errors quote words that stand in the wrong place. */
function withoutLogins(text: string): string {
  return text.replaceAll(/(\w:\/\/)\S*@/g, '$1…@').replaceAll(/([?&][\w.]*(?:pass|token|secret)\w*=)[^\s&'"]+/gi, '$1…')
}

interface Facts {
  readonly exitCode: number
  readonly code: string
  readonly message: string
  readonly remedy: string
  readonly details?: Readonly<Record<string, unknown>>
}

function factsOf(error: unknown, command: string | undefined, isOnEngine: boolean): Facts {
  if (error instanceof UsageError) {
    return { exitCode: EXIT.usage, code: 'USAGE', message: error.message, remedy: seeHelp(error.command) }
  }
  if (isTroupeError(error)) {
    const { code, message, details } = error
    return { exitCode: exitOf(error), code, message, remedy: remedyOf(error, command, isOnEngine), details }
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
  return code === 'NOT_FOUND' || code === 'HANDLER_FAILED' || details.workflow !== undefined
}

function remedyOf(error: TroupeError, command: string | undefined, isOnEngine: boolean): string {
  const { code } = error
  if (code === 'INVALID_ARGUMENT' || isMisleading(error, command)) return seeHelp(command)
  if (command === 'migrate' && ENGINE_CODES.has(code))
    return `Check both engines, and their addresses. ${seeHelp(command)}`
  if (isOnEngine && ENGINE_CODES.has(code)) return ENGINE_HELP
  if (code === 'UNREACHABLE') {
    return `Start a cluster with 'troupe dev' or 'troupe start', or set --connect or TROUPE_CONNECT to the addresses of its nodes.`
  }
  return ERROR_CODES[code].meaning
}

function seeHelp(command: string | undefined): string {
  return `See 'troupe ${command === undefined ? '' : `${command} `}--help'.`
}
