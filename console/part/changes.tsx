/** The changes of a map while somebody watches. */

import type { VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type { EntryChange } from '../../src/tool/server/schema/answer.ts'
import { queryText } from '../address.ts'
import { readEvents } from '../api/events.ts'
import { ApiError, send } from '../api/request.ts'
import { Failed } from './failure.tsx'
import { type Column, Table } from './table.tsx'
import { Empty, State, Time } from './text.tsx'

interface Seen extends EntryChange {
  readonly at: number
}

const KEPT = 200

export function Changes({ map, prefix }: { readonly map: string; readonly prefix: string }): VNode {
  const [changes, setChanges] = useState<readonly Seen[]>([])
  const [error, setError] = useState<ApiError>()
  useEffect(() => {
    const stop = new AbortController()
    const { signal } = stop
    setChanges([])
    setError(undefined)
    const follow = async (): Promise<void> => {
      const response = await send('GET', `watch?${queryText({ map, prefix })}`, { signal })
      for await (const change of readEvents(response, () => undefined)) {
        const seen = { ...(change as EntryChange), at: Date.now() }
        setChanges((known) => [seen, ...known.slice(0, KEPT - 1)])
      }
      throw new ApiError('CLOSED', 'The node has ended this watch. Watch again to continue.')
    }
    follow().catch((cause: unknown) => {
      if (!signal.aborted)
        setError(cause instanceof ApiError ? cause : new ApiError('UNREACHABLE', 'The watch was cut.'))
    })
    return () => stop.abort()
  }, [map, prefix])
  return (
    <section>
      <h2>Changes</h2>
      {error !== undefined && <Failed error={error} />}
      {changes.length === 0 ? (
        <Empty>Nothing has changed since you watch.</Empty>
      ) : (
        <Table
          caption="Changes"
          columns={COLUMNS}
          items={changes}
          keyOf={({ key, revision }) => `${revision} ${key}`}
        />
      )}
    </section>
  )
}

const COLUMNS: readonly Column<Seen>[] = [
  { title: 'Key', cell: ({ key }) => <span class="code">{key}</span> },
  { title: 'Change', width: 100, cell: ({ type }) => <State tone={type === 'set' ? 'good' : 'warning'}>{type}</State> },
  { title: 'Seen', width: 130, cell: ({ at }) => <Time at={at} /> },
]
