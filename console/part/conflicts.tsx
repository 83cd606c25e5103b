/** The keys of an eventually consistent map whose values are in conflict, and the values of one key to choose from. */

import type { VNode } from 'preact'
import { useEffect, useState } from 'preact/hooks'
import type { ConflictItem, ConflictingItem, ConflictsAnswer } from '../../src/tool/server/schema/answer/maps.ts'
import { address, linkTo, type Query, queryText } from '../address.ts'
import { useLive } from '../api/live.ts'
import { call } from '../api/request.ts'
import { jsonText } from '../json.ts'
import { counted } from '../number.ts'
import { announce } from './announce.tsx'
import { Button, useChange } from './button.tsx'
import { Failed, Missing } from './failure.tsx'
import { KeyLink } from './key-link.tsx'
import { Paged } from './paged.tsx'
import { type Column, Table } from './table.tsx'
import { Empty, State, Time } from './text.tsx'
import { Value } from './value.tsx'

const LIMIT = 100
/** How often flags are renewed. That is rare, because a node may search the whole map for its conflicts. */
const FLAGS_MS = 10_000

/** Returns the first keys in conflict; undefined while they are not known, and without a query. */
export function useConflicts(query: Query | undefined): ConflictsAnswer | undefined {
  const [answer, setAnswer] = useState<ConflictsAnswer>()
  useEffect(() => {
    if (query === undefined) return
    let isWanted = true
    const read = (): void => {
      // The list of keys beside the flags reports a failure.
      void call<ConflictsAnswer>('GET', 'conflicts', { ...query, limit: LIMIT })
        .catch(() => undefined)
        .then((found) => isWanted && setAnswer(found))
    }
    read()
    const timer = setInterval(() => document.hidden || read(), FLAGS_MS)
    return () => {
      isWanted = false
      clearInterval(timer)
    }
  }, [query && queryText(query)])
  return answer
}

/** Says how many keys of a map are in conflict, as a link to them. */
export function ConflictCount({ map }: { readonly map: string }): VNode | null {
  const { items = [], next } = useConflicts({ map }) ?? {}
  if (items.length === 0) return null
  const text = next === undefined ? counted(items.length, 'key') : `${items.length}+ keys`
  return <ConflictLink query={{ map }}>{`${text} in conflict`}</ConflictLink>
}

export function ConflictLink({ query, children }: { readonly query: Query; readonly children: string }): VNode {
  return (
    <a href={linkTo('map', { ...query, kind: 'eventual', show: 'conflicts' })}>
      <State tone="warning">{children}</State>
    </a>
  )
}

/** The keys whose values are in conflict. */
export function Conflicts({ map }: { readonly map: string }): VNode {
  const { query } = address.value
  const [prefix, after] = ['prefix', 'after'].map((name) => query.get(name) ?? undefined)
  const { answer, error } = useLive<ConflictsAnswer>(`conflicts?${queryText({ map, prefix, after, limit: LIMIT })}`)
  if (answer === undefined) return <Missing error={error} />
  return (
    <div>
      <Paged noun="key" none="No key has values in conflict." shown={answer.items.length} next={answer.next}>
        <Table caption="Keys in conflict" columns={COLUMNS} items={answer.items} keyOf={({ key }) => key} />
      </Paged>
    </div>
  )
}

const COLUMNS: readonly Column<ConflictItem>[] = [
  { title: 'Key', cell: ({ key }) => <KeyLink>{key}</KeyLink> },
  { title: 'Values', isNumber: true, width: 90, cell: ({ values }) => values.length },
  { title: 'Newest', width: 180, cell: ({ values: [newest] }) => newest && <Time at={newest.writtenAt} /> },
]

interface ConflictProps {
  readonly map: string
  readonly entryKey: string
  readonly close: () => void
}

/** The values of a key, each with a button that keeps it and drops the others. */
export function Conflict({ map, entryKey, close }: ConflictProps): VNode {
  const { answer, error } = useLive<ConflictsAnswer>(
    `conflicts?${queryText({ map, prefix: entryKey, limit: 1, payloads: true })}`,
  )
  const { isBusy, error: refusal, run } = useChange()
  const conflict = answer?.items.find(({ key }) => key === entryKey)
  const keep = async ({ context }: ConflictItem, { isDeletion, path = '', value }: ConflictingItem): Promise<void> => {
    const place = { map, key: entryKey }
    if (isDeletion) await call('DELETE', 'value', { ...place, kind: 'eventual', context })
    else await call('PUT', 'conflict', { ...place, path, context }, { body: jsonText(value) })
    announce(`The conflict of ${entryKey}${path} is settled.`)
    close()
  }
  return (
    <section class="entry" aria-label="Values in conflict">
      <header class="head">
        <h2 class="name">{entryKey}</h2>
        <div class="buttons">
          <button type="button" onClick={close}>
            Close
          </button>
        </div>
      </header>
      {answer === undefined && <Missing error={error} />}
      {answer !== undefined && conflict === undefined && <Empty>This key has no values in conflict any more.</Empty>}
      {refusal !== undefined && <Failed error={refusal} />}
      {conflict?.values.map((one) => (
        <article key={`${one.path} ${one.writtenAt} ${JSON.stringify(one.value)}`} class="variant">
          <header class="head">
            {Boolean(one.path) && <code>{one.path}</code>}
            <Time at={one.writtenAt} />
            <div class="buttons">
              <Button need={['write', 'map', map]} isBusy={isBusy} press={() => run(() => keep(conflict, one))}>
                {one.isDeletion ? 'Delete the key' : 'Keep this value'}
              </Button>
            </div>
          </header>
          {one.isDeletion ? <Empty>The key was deleted.</Empty> : <Value value={one.value} />}
        </article>
      ))}
    </section>
  )
}
