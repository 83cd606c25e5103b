/** The value or the error of one event of a run. It is fetched only when somebody opens it. */

import type { ComponentChildren, VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type { HistoryAnswer, LargeValueAnswer, RunEventItem } from '../../src/tool/server/schema/answer/workflows.ts'
import { type ApiError, call } from '../api/request.ts'
import { bytes } from '../number.ts'
import { ErrorText } from './error-text.tsx'
import { Missing } from './failure.tsx'
import { RunLink, type RunPlace } from './run-state.tsx'
import { Empty } from './text.tsx'
import { Value } from './value.tsx'

/** The most characters of a value that the server sends. */
const VALUE_LIMIT = 16 * 2 ** 20
const PREVIEW_CHARACTERS = 20_000

interface ContentProps {
  readonly run: RunPlace
  readonly event: RunEventItem
  /** The workflow of a detached child, whose id is the value of the event. */
  readonly detached?: string | undefined
}

interface EventContentProps extends ContentProps {
  readonly isFirstOpen?: boolean
  /** The line that opens the content. */
  readonly children: ComponentChildren
}

export function EventContent({ isFirstOpen = false, children, ...content }: EventContentProps): VNode {
  const [isOpen, setIsOpen] = useState(isFirstOpen)
  return (
    <details class="group event" open={isOpen} onToggle={({ currentTarget }) => setIsOpen(currentTarget.open)}>
      <summary>{children}</summary>
      {isOpen && <Content {...content} />}
    </details>
  )
}

function Content({ run: { workflow, id }, event: { index, at }, detached }: ContentProps): VNode {
  const [answer, setAnswer] = useState<HistoryAnswer>()
  const [error, setError] = useState<ApiError>()
  useEffect(() => {
    const query = { workflow, id, offset: index, limit: 1, payloads: true, valueLimit: VALUE_LIMIT }
    call<HistoryAnswer>('GET', 'run/history', query).then(setAnswer, setError)
  }, [workflow, id, index])
  if (answer === undefined) return <Missing error={error} />
  const [event] = answer.items
  if (event?.at !== at) return <Empty>The run has begun a fresh history.</Empty>
  if (event.error !== undefined) return <ErrorText error={event.error} />
  if (event.valueBytes !== undefined) return <Preview run={{ workflow, id }} event={event} />
  if (event.valueStart !== undefined) return <Empty>The value is too large for JSON. Read it in a program.</Empty>
  const linked = event.type === 'fork' ? workflow : detached
  if (linked !== undefined && typeof event.value === 'string')
    return <RunLink run={{ workflow: linked, id: event.value }} />
  return <Value value={event.value} />
}

/** The beginning of a value that is stored outside the history. */
function Preview({ run, event: { type, kind, count, name = '', valueBytes = 0 } }: ContentProps): VNode {
  const [answer, setAnswer] = useState<LargeValueAnswer>()
  const [error, setError] = useState<ApiError>()
  useEffect(() => {
    const query = { ...run, of: kind === undefined ? type : `${kind} ${count} ${name}`, valueLimit: PREVIEW_CHARACTERS }
    call<LargeValueAnswer>('GET', 'run/value', query).then(setAnswer, setError)
  }, [])
  if (answer === undefined) return <Missing error={error} />
  if (answer.valueStart === undefined) return <Value value={answer.value} />
  return (
    <>
      <pre class="value">{answer.valueStart}…</pre>
      <p class="note">This is the beginning of a value of {bytes(valueBytes)}.</p>
    </>
  )
}
