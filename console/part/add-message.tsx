/** The button that adds a message to a queue: a new one, or a copy. */

import type { VNode } from 'preact'
import type { MessageAnswer } from '../../src/tool/server/schema/answer/queues.ts'
import { useEngineHas } from '../api/engine.ts'
import { jsonProblem, jsonText } from '../json.ts'
import { parseDuration } from '../time.ts'
import { type Action, ActionButton } from './action.tsx'
import { type Asked, matching, optional } from './field.tsx'

/** The headers that tie a message to its own trace, sender or flow, and those that stand for its options. */
const NOT_COPIED =
  /^(traceparent|tracestate|troupe-(cause|steps|request|outbox|parent|child|flow|cold|origin|retry|max-attempts))$/
/** How long a repeat after a lost answer is recognised. */
const WINDOW = '1d'

export type Original = Pick<MessageAnswer, 'key' | 'value' | 'headers'> &
  Partial<Pick<MessageAnswer, 'priority' | 'flowRole'>>

export function AddButton({ queue, like }: { readonly queue: string; readonly like?: Original }): VNode {
  const mayDouble = !useEngineHas()('queues.deduplication')
  const { headers = {} } = like ?? {}
  const action: Action = {
    label: like === undefined ? 'Add a message' : 'Add a copy',
    question: 'Add this message to the queue?',
    facts: { Queue: queue, ...(like?.flowRole === 'child' && { Flow: 'The copy is no child of the flow.' }) },
    path: 'messages',
    right: 'write',
    query: { queue },
    asks: fieldsOf(like),
    mayDouble,
    request: ({ value, key, headers: typed = '', priority, delay = '' }, id) => {
      const options = {
        key,
        headers: typed.trim() === '' ? undefined : JSON.parse(typed),
        priority: Number(priority) || undefined,
        delay: parseDuration(delay),
        deduplicate: mayDouble ? undefined : { id, window: WINDOW },
        ...attemptsOf(headers),
      }
      // Pass the typed value on as it is, because parsing would round large numbers.
      return { body: `{"value":${value},${JSON.stringify(options).slice(1)}` }
    },
    done: (_, { id }) => `Message ${id} was added.`,
  }
  const obstacle =
    ('troupe-flow' in headers || like?.flowRole === 'flow') && 'A copy of a flow would run at once, without children.'
  return <ActionButton obstacle={obstacle} action={action} />
}

function fieldsOf(like: Original | undefined): readonly Asked[] {
  const own = Object.entries(like?.headers ?? {}).filter(([name]) => !NOT_COPIED.test(name))
  const wrongDelay = 'Enter a time with its unit, such as 5s, 30m or 2h.'
  return [
    { label: 'Value as JSON', name: 'value', isLong: true, check: jsonProblem, first: jsonText(like?.value, 2) },
    { label: 'Key, if it has one', name: 'key', check: optional(), first: like?.key },
    {
      label: 'Headers as JSON, if it has any',
      name: 'headers',
      check: optional(jsonProblem),
      first: own.length === 0 ? '' : JSON.stringify(Object.fromEntries(own)),
    },
    {
      label:
        like && like.priority === undefined ? 'Priority, which the history does not keep' : 'Priority, if it has one',
      name: 'priority',
      check: optional(matching(/^\d$/, 'Enter a number from 0 to 9.')),
      first: `${like?.priority || ''}`,
    },
    {
      label: 'Delay, if it has one',
      name: 'delay',
      check: optional((text) => (parseDuration(text) === undefined ? wrongDelay : undefined)),
    },
  ]
}

/** Returns the `maxAttempts` and the `retry` with which the original was sent. */
function attemptsOf({
  'troupe-max-attempts': attempts,
  'troupe-retry': retry,
}: Readonly<Record<string, string>>): object {
  const [first, factor, most, jitter] = retry?.split(' ').map(Number) ?? []
  const backoff = { first, factor, most: Number.isFinite(most) ? most : undefined, jitter }
  return { maxAttempts: attempts && Number(attempts), retry: retry && backoff }
}
