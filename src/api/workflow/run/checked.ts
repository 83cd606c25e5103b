/** Checks inputs and signals against the schemas of their workflow. */

import { validate } from '../../data/schema.ts'
import type { WorkflowDefinition } from '../definition/workflow.ts'
import type { Command, SentSignal } from '../history/mail.ts'
import { fingerprintOf, type RunValues } from '../history/values.ts'
import { checkSignalName } from '../replay/access.ts'
import { again, checkedInput } from '../replay/input.ts'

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
