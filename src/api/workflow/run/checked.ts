/** Checks inputs and signals against the schemas of their workflow. */

import { TroupeError } from '../../../base/error.ts'
import { validate } from '../../data/schema.ts'
import { failureRecord } from '../../message/failure-record.ts'
import type { WorkflowDefinition } from '../definition/workflow.ts'
import type { Command, SentSignal } from '../history/mail.ts'
import { fingerprintOf, hasCode, type RunValues } from '../history/values.ts'
import { checkSignalName } from '../replay/access.ts'

/** Returns the input as the schema makes it; a promise only if the schema is asynchronous. */
export function validInput({ name, options }: WorkflowDefinition, input: unknown): unknown {
  return options.input === undefined ? input : validate(options.input, input, `the input of workflow '${name}'`)
}

export function validSignal(definition: WorkflowDefinition, name: string, value: unknown): unknown {
  checkSignalName(definition, name)
  const schema = definition.options.signals?.[name] ?? true
  return schema === true ? value : validate(schema, value, `signal '${name}'`)
}

/** Checks a command whose sender does not know the schemas. */
export async function checked(definition: WorkflowDefinition, command: Command, values: RunValues): Promise<Command> {
  const signalOf = async (signal: SentSignal): Promise<SentSignal> => ({
    ...signal,
    value: await again(signal.value, values.for(definition), (value) => validSignal(definition, signal.name, value)),
  })
  if (command.type === 'signal') return { ...command, signal: await signalOf(command.signal) }
  if (command.type !== 'start') return command
  const input = await checkedInput(definition, command.input, values)
  const givenHash = definition.options.input && fingerprintOf(command.input)
  return { ...command, input, givenHash, signal: command.signal && (await signalOf(command.signal)) }
}

export async function checkedInput(
  definition: WorkflowDefinition,
  input: Uint8Array,
  values: RunValues,
): Promise<Uint8Array> {
  if (definition.options.input === undefined && definition.options.values === undefined) return input
  return again(input, values.for(definition), (value) => validInput(definition, value))
}

/** A schema that throws has refused its value. Otherwise the message with the value would come again for ever. */
async function again(bytes: Uint8Array, values: RunValues, valid: (value: unknown) => unknown): Promise<Uint8Array> {
  try {
    // The code gets the output of the schema as it is, so JSON's rules apply only before.
    return values.for(undefined).encode(await valid(values.convert(values.decode(bytes))), 'the output of a schema')
  } catch (cause) {
    if (hasCode(cause)) throw cause
    throw new TroupeError('VALIDATION', `the schema has thrown for this value: ${failureRecord(cause).message}`)
  }
}
