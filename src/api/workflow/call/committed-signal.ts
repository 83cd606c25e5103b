/** The signals that travel with a commit, and the dead letters of those that no run takes: see decision 160. */

import { randomId } from '../../../base/random.ts'
import { FIRING_HEADER } from '../../../contract/model/rules.ts'
import { checkDefinition } from '../../data/name.ts'
import { isPromise } from '../../data/waiting.ts'
import type { SignalCall, SignalEffect } from '../../message/signal-run.ts'
import { checkWorkflowName } from '../definition/define.ts'
import { checkLabel, checkRunId } from '../definition/limits.ts'
import type { WorkflowDefinition } from '../definition/workflow.ts'
import { Post } from '../history/mail.ts'
import { RunValues } from '../history/values.ts'
import { validSignal } from '../run/checked.ts'
import type { WorkflowParts } from '../run/host.ts'
import { checkEngine } from './list.ts'
import { SIGNAL_HEADER } from './posted.ts'

/** Marks a message in the queue of starts as a signal, and has its name. */
export const SIGNAL_NAME_HEADER = 'troupe-signal-name'

/** The empty firing is no id of a run. So a worker of 0.5.0 refuses the message, and does not take it for a start. */
export function headersOfSignal(name: string): Record<string, string> {
  return { [SIGNAL_NAME_HEADER]: name, [FIRING_HEADER]: '' }
}

/** The message has the value as it was given, so that a dead letter can pass the schema again. */
export function signalEffect(parts: WorkflowParts, ...[to, id, name, given]: SignalCall): ReturnType<SignalEffect> {
  checkEngine(parts)
  const definition = typeof to === 'string' ? undefined : (to as WorkflowDefinition)
  if (typeof to === 'string') checkWorkflowName(to)
  else checkDefinition('workflow', to, 'workflow')
  checkRunId(id)
  checkLabel('the name of a signal', name)
  const values = new RunValues(parts.codec).for(definition)
  const value = values.encode(values.convert(given), `signal '${name}'`)
  const valid = definition && validSignal(definition, name, values.decode(value))
  const mail = { type: 'signal', signal: { name, value, number: randomId(parts.random) }, isUnchecked: true } as const
  const letter = { workflow: typeof to === 'string' ? to : to.name, key: id, mail }
  // The commits of one sender may be in different shards.
  const { message, ...send } = new Post(parts.codec).effectOf(letter, false)
  const effect = { ...send, message: { ...message, headers: { [SIGNAL_HEADER]: '1' } } }
  return { effect: isPromise(valid) ? Promise.resolve(valid).then(() => effect) : effect, bytes: value.length }
}
