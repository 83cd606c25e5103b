/** The changes of a map while somebody watches. */

import type { VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type { EntryChange } from '../../src/tool/server/schema/answer/maps.ts'
import { queryText } from '../address.ts'
import { readEvents } from '../api/events.ts'
import { ApiError, isInDoubt, noAnswer, send } from '../api/request.ts'
import { Failed } from './failure.tsx'
import { type Column, Table } from './table.tsx'
import { Empty, State, Time, type Tone } from './text.tsx'

interface Seen extends EntryChange {
  readonly at: number
  /** Tells the rows apart. An eventually consistent map has no revisions for that. */
  readonly number: number
}

const KEPT = 200
const AGAIN_MS = 1_000
const TONES: Readonly<Record<EntryChange['type'], Tone>> = { set: 'good', delete: 'warning', expired: 'quiet' }

interface ChangesProps {
  readonly map: string
  readonly kind: string
  readonly prefix: string
}

export function Changes({ map, kind, prefix }: ChangesProps): VNode {
  const [changes, setChanges] = useState<readonly Seen[]>([])
  const [error, setError] = useState<ApiError>()
  /** When the watch was last interrupted. */
  const [gapAt, setGapAt] = useState<number>()
  useEffect(() => {
    const stop = new AbortController()
    const { signal } = stop
    let timer: ReturnType<typeof setTimeout> | undefined
    setChanges([])
    setError(undefined)
    setGapAt(undefined)
    const follow = async (): Promise<void> => {
      const response = await send('GET', `watch?${queryText({ map, kind, prefix })}`, { signal })
      setError(undefined)
      for await (const change of readEvents(response, () => undefined)) {
        const seen = { ...(change as EntryChange), at: Date.now() }
        setChanges((known) => [{ ...seen, number: (known[0]?.number ?? 0) + 1 }, ...known.slice(0, KEPT - 1)])
      }
    }
    const again = (cause?: unknown): void => {
      if (signal.aborted) return
      if (cause !== undefined) setError(cause instanceof ApiError ? cause : noAnswer())
      if (cause instanceof ApiError && cause.code !== 'OVERLOADED' && !isInDoubt(cause)) return
      setGapAt(Date.now())
      timer = setTimeout(() => follow().then(again, again), AGAIN_MS)
    }
    follow().then(again, again)
    return () => {
      stop.abort()
      clearTimeout(timer)
    }
  }, [map, kind, prefix])
  return (
    <section>
      <h2>Changes</h2>
      {error !== undefined && <Failed error={error} />}
      {gapAt !== undefined && (
        <p class="note">
          The watch was interrupted, last at <Time at={gapAt} />. Changes during an interruption are missing.
        </p>
      )}
      {changes.length === 0 ? (
        (gapAt ?? error) === undefined && <Empty>Nothing has changed since you watch.</Empty>
      ) : (
        <Table caption="Changes" columns={COLUMNS} items={changes} keyOf={({ number }) => `${number}`} />
      )}
      {changes.length === KEPT && <p class="note">The list keeps only the latest {KEPT} changes.</p>}
    </section>
  )
}

const COLUMNS: readonly Column<Seen>[] = [
  { title: 'Key', cell: ({ key }) => <span class="code">{key}</span> },
  { title: 'Change', width: 100, cell: ({ type }) => <State tone={TONES[type]}>{type}</State> },
  { title: 'Seen', width: 130, cell: ({ at }) => <Time at={at} /> },
]
