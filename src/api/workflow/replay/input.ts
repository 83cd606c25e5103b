/** Passes inputs through the schema of their workflow: before they are stored, and before each replay. */

import { equalBytes } from '../../../base/binary/bytes.ts'
import { TroupeError } from '../../../base/error.ts'
import { PAYLOAD_LIMIT_BYTES } from '../../../base/limit.ts'
import { asStored } from '../../../base/value/codec.ts'
import { validate } from '../../data/schema.ts'
import { failureRecord } from '../../message/failure-record.ts'
import type { WorkflowDefinition } from '../definition/workflow.ts'
import type { Head } from '../history/head.ts'
import type { RunHistory } from '../history/history.ts'
import { KEPT_INPUT, RULES_0_6, recordsOf } from '../history/record.ts'
import { fingerprintOf, hasCode, type RunValues, tried } from '../history/values.ts'

export interface InputPorts {
  readonly definition: WorkflowDefinition
  readonly values: RunValues
  readonly head: Pick<Head, 'inputHash' | 'givenHash'>
  readonly history: RunHistory
}

/** Returns the input as the schema makes it; a promise only if the schema is asynchronous. */
export function validInput({ name, options }: WorkflowDefinition, input: unknown): unknown {
  return options.input === undefined ? input : validate(options.input, input, `the input of workflow '${name}'`)
}

export async function checkedInput(
  definition: WorkflowDefinition,
  input: Uint8Array,
  values: RunValues,
  limit?: number,
): Promise<Uint8Array> {
  if (definition.options.input === undefined && definition.options.values === undefined) return input
  return again(input, values.for(definition), (value) => validInput(definition, value), limit)
}

/**
 * Passes a stored input through today's schema. Resolves with undefined if the schema does not accept its own output, as
 * one with a transform: a second pass would refuse or spoil it. A new run finds that out at its beginning, and notes it.
 */
export async function storedInput(ports: InputPorts, stored: Uint8Array): Promise<Uint8Array | undefined> {
  const { definition, values, head, history } = ports
  if (history.has(KEPT_INPUT)) return undefined
  const passing = checkedInput(definition, stored, values, PAYLOAD_LIMIT_BYTES)
  const hasPassed =
    history.rules >= RULES_0_6 && recordsOf(history.records, 'wait', 'done', 'retry', 'failed', 'spawn')[0]
  if (hasPassed || (head.givenHash === head.inputHash && head.inputHash === fingerprintOf(stored))) return passing
  const input = await passing.catch(() => undefined)
  if (input === undefined || equalBytes(input, stored)) return input
  const former = (): unknown => withFieldsOf(values.decode(stored), values.decode(input))
  return tried(() => equalBytes(values.for(undefined).encode(former(), 'an input', stored.length), stored))
    ? input
    : undefined
}

/** A schema that throws has refused its value. Otherwise the message with the value would come again for ever. */
export async function again(
  bytes: Uint8Array,
  values: RunValues,
  valid: (value: unknown) => unknown,
  limit?: number,
): Promise<Uint8Array> {
  try {
    // The code gets the output of the schema as it is, so JSON's rules apply only before.
    const output = await valid(values.convert(values.decode(bytes), limit))
    return values.for(undefined).encode(asStored(output), 'the output of a schema', limit)
  } catch (cause) {
    if (hasCode(cause)) throw cause
    throw new TroupeError('VALIDATION', `the schema has thrown for this value: ${failureRecord(cause).message}`)
  }
}

/** Copies a value without the fields that `model` lacks, such as new defaults. */
function withFieldsOf(model: unknown, value: unknown): unknown {
  if (Array.isArray(model) && Array.isArray(value)) return value.map((item, at) => withFieldsOf(model[at], item))
  if (Object.getPrototypeOf(model ?? 0) !== Object.prototype) return value
  const fields = Object.entries(model as object)
  return Object.fromEntries(fields.map(([name, part]) => [name, withFieldsOf(part, Object(value)[name])]))
}
