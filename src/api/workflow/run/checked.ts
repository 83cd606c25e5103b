/** Checks inputs and signals against the schemas of their workflow. */

import { validate } from '../../data/schema.ts'
import type { WorkflowDefinition } from '../definition/workflow.ts'
import type { Command, SentSignal } from '../history/mail.ts'
import type { RunValues } from '../history/values.ts'
import { checkSignalName } from './access.ts'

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
  const again = async (bytes: Uint8Array, valid: (value: unknown) => unknown): Promise<Uint8Array> =>
    values.encode(await valid(values.decode(bytes)), 'the output of a schema')
  const signalOf = async (signal: SentSignal): Promise<SentSignal> => ({
    ...signal,
    value: await again(signal.value, (value) => validSignal(definition, signal.name, value)),
  })
  if (command.type === 'signal') return { ...command, signal: await signalOf(command.signal) }
  if (command.type !== 'start') return command
  const isFree = definition.options.input === undefined
  const input = isFree ? command.input : await again(command.input, (value) => validInput(definition, value))
  return { ...command, input, signal: command.signal && (await signalOf(command.signal)) }
}
