/** The records of `troupe export` and `troupe import`: each is an entry, a message or a topic's record, as JSON. */

import { isDeepStrictEqual } from 'node:util'
import { badArgument, invalidArgument, unknownName } from '../../../../../base/argument.ts'
import { isTroupeError, TroupeError } from '../../../../../base/error.ts'
import { VALUE_LIMIT_BYTES } from '../../../../../base/limit.ts'
import type { WallMillis } from '../../../../../base/time.ts'
import { ValueCodec } from '../../../../../base/value/codec.ts'
import { readTime } from '../../../../operation/time-field.ts'
import type { JsonValue } from '../../../../server/schema/answer/basic.ts'
import { fromExport, isPlainJson, toJson } from '../../../../server/schema/json-value.ts'
import type { CommandLine } from '../../../line/command-line.ts'

const CODEC = new ValueCodec()
const PLAIN_HINT = 'with --plain or --key, each object is a value as a whole'

/** The members that a line can have. Each kind of dataset has some of them. */
export type Field = 'key' | 'value' | 'others' | 'headers' | 'priority' | 'at' | 'expiresAt'

/** The members besides the value. */
export interface RecordOptions {
  readonly key?: string
  readonly headers?: Readonly<Record<string, string>>
  readonly priority?: number
  readonly at?: WallMillis
}

/** A line that was read. */
export interface RecordLine {
  /** The place in the input. */
  readonly number: number
  readonly value: unknown
  /** The older values of a key whose values are in conflict. */
  readonly others?: readonly unknown[]
  /** The time at which the key expires. */
  readonly expiresAt?: WallMillis
  readonly options: RecordOptions
  /** Whether the value may be sent in pieces, so that later messages could overtake it. */
  readonly isLarge: boolean
}

/** A record in the form of JSON. */
export type ExportedRecord = Readonly<Partial<Record<Field, JsonValue | undefined>>> & { readonly value: JsonValue }

/** The fields of a record, with values as applications see them. */
export type RecordFields = Omit<ExportedRecord, 'value' | 'others'> & {
  readonly value: unknown
  readonly others?: readonly unknown[] | undefined
}

/**
 * Converts the values of a record to JSON.
 *
 * @throws TroupeError `UNSERIALIZABLE` for a value that would be another one after an import
 */
export function exportedRecord({ value, others, ...fields }: RecordFields): ExportedRecord {
  return Object.assign(fields, { value: carried(value), others: others?.map(carried) })
}

function carried(value: unknown): JsonValue {
  if (isPlainJson(value, true)) return value as JsonValue
  const written = toJson(value)
  const imported = CODEC.decode(CODEC.encode(fromExport(JSON.parse(JSON.stringify(written))), Number.POSITIVE_INFINITY))
  if (isDeepStrictEqual(imported, value)) return written
  throw notCarried('it has a value that JSON Lines cannot represent, such as an array with holes')
}

/** The error for a record that an export cannot represent. The caller adds the name of the record and the remedy. */
export function notCarried(reason: string): TroupeError {
  return new TroupeError('UNSERIALIZABLE', reason)
}

/** Checks a record, which errors name as `what`. Only these fields may be there; the first one must be. */
export function readRecord(
  line: CommandLine,
  { given, what, number, length }: { given: unknown; what: string; number: number; length: number },
  fields: ReadonlySet<string>,
): RecordLine {
  try {
    return { ...readFields(given, fields), number, isLarge: length > VALUE_LIMIT_BYTES }
  } catch (error) {
    throw isTroupeError(error, 'INVALID_ARGUMENT') ? line.wrong(`${what}: ${error.message}`) : error
  }
}

function readFields(given: unknown, fields: ReadonlySet<string>): Omit<RecordLine, 'isLarge' | 'number'> {
  if (typeof given !== 'object' || given === null || !('value' in given)) {
    throw badArgument('a line', `an object with the member "value"`, given)
  }
  const unknown = Object.keys(given).find((name) => !fields.has(name))
  if (unknown !== undefined)
    throw invalidArgument(`${unknownName('a line cannot have the member', unknown, fields)} (${PLAIN_HINT})`)
  const [needed = ''] = fields
  if (!(needed in given)) throw invalidArgument(`a line must have the member "${needed}"`)
  const { key, at, headers, priority, value, others, expiresAt } = given as Readonly<Partial<Record<Field, JsonValue>>>
  const options = {
    ...(key === undefined ? {} : { key: textOf('key', key) }),
    ...(at === undefined ? {} : { at: timeOf('at', at) }),
    // The call that sends the record checks the headers and the priority.
    ...(headers === undefined ? {} : { headers: headers as Readonly<Record<string, string>> }),
    ...(priority === undefined ? {} : { priority: priority as number }),
  }
  const end = expiresAt === undefined ? {} : { expiresAt: timeOf('expiresAt', expiresAt) }
  if (others === undefined) return { value: fromExport(value ?? null), options, ...end }
  if (!Array.isArray(others)) throw badArgument('others', 'a list of values', others)
  return { value: fromExport(value ?? null), others: others.map(fromExport), options, ...end }
}

function textOf(name: Field, json: JsonValue): string {
  if (typeof json === 'string') return json
  throw badArgument(name, 'a string', json)
}

function timeOf(name: Field, json: JsonValue): WallMillis {
  const time = typeof json === 'string' ? readTime(json) : undefined
  if (time !== undefined) return time
  throw badArgument(name, "a time such as '2031-12-24T18:00Z'", json)
}
