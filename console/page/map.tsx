/** One map: its keys by prefix, the value of one key, and changes as they happen. */

import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import type { EntriesAnswer, EntryItem } from '../../src/tool/server/schema/answer/maps.ts'
import { address, changeList, changeQuery, linkTo, queryText } from '../address.ts'
import { useLive } from '../api/live.ts'
import { counted } from '../number.ts'
import { type Action, ActionButton } from '../part/action.tsx'
import { Changes } from '../part/changes.tsx'
import { Conflict, ConflictCount, ConflictLink, Conflicts, useConflicts } from '../part/conflicts.tsx'
import { Entry } from '../part/entry.tsx'
import { Failed, Missing } from '../part/failure.tsx'
import { Filter } from '../part/filter.tsx'
import { KeyLink } from '../part/key-link.tsx'
import { keyWidth } from '../part/message-state.tsx'
import { PageButtons } from '../part/page-buttons.tsx'
import { Ranges } from '../part/ranges.tsx'
import { type Column, Table } from '../part/table.tsx'
import { Empty, Span } from '../part/text.tsx'
import { LINE_CHARACTERS, ValueLine } from '../part/value.tsx'

const LIMIT = 100
/** Longer keys wrap, and leave room for the values. */
const KEY_PX = 200

export function MapPage(): VNode {
  const { query } = address.value
  const map = query.get('map') ?? ''
  const key = query.get('key')
  // Paxos maps have no watches, and cannot be deleted as a whole.
  const kind = query.get('kind') ?? 'strong'
  const close = (): void => changeQuery({ key: undefined })
  const hasConflicts = query.get('show') === 'conflicts'
  const [isWatching, setIsWatching] = useState(false)
  const [isAdding, setIsAdding] = useState(false)
  return (
    <>
      <header class="head">
        <p class="parent">
          <a href={linkTo('maps')}>Maps</a>
        </p>
        <h1 class="name">{map}</h1>
        {kind === 'eventual' && !hasConflicts && <ConflictCount map={map} />}
        <Filter name="prefix" label="Key begins with" />
        <div class="buttons">
          {kind !== 'paxos' && (
            <button type="button" aria-pressed={isWatching} onClick={() => setIsWatching(!isWatching)}>
              {isWatching ? 'Stop watching' : 'Watch changes'}
            </button>
          )}
          {kind === 'eventual' && (
            <button
              type="button"
              aria-pressed={hasConflicts}
              onClick={() => changeList({ show: hasConflicts ? undefined : 'conflicts', key: undefined })}
            >
              Conflicts
            </button>
          )}
          <button type="button" onClick={() => setIsAdding(true)}>
            Add a key
          </button>
          {kind !== 'paxos' && <ActionButton action={clearing(map, kind)} />}
        </div>
      </header>
      <div class="split map">
        {hasConflicts ? <Conflicts map={map} /> : <Entries map={map} kind={kind} />}
        <div class="aside">
          {isAdding && <Entry key="new" map={map} kind={kind} close={() => setIsAdding(false)} />}
          {!isAdding && key !== null && hasConflicts && <Conflict key={key} map={map} entryKey={key} close={close} />}
          {!isAdding && key !== null && !hasConflicts && (
            <Entry key={key} map={map} kind={kind} entryKey={key} close={close} />
          )}
          {!isAdding && key === null && !isWatching && <Empty>Choose a key to see its value.</Empty>}
          {!isAdding && key === null && !isWatching && kind === 'strong' && <Ranges map={map} />}
          {isWatching && <Changes map={map} kind={kind} prefix={query.get('prefix') ?? ''} />}
        </div>
      </div>
    </>
  )
}

function clearing(map: string, kind: string): Action {
  return {
    label: 'Delete map',
    question: 'Delete this map with all its keys?',
    facts: { Map: map },
    path: 'map/clear',
    query: { map, kind },
    done: (changed) => `${counted(changed, 'key')} deleted.`,
    confirm: map,
    isDangerous: true,
  }
}

function Entries({ map, kind }: { readonly map: string; readonly kind: string }): VNode {
  const { query } = address.value
  const [prefix, after] = ['prefix', 'after'].map((name) => query.get(name) ?? undefined)
  const range = { prefix, after, limit: LIMIT, payloads: true, valueLimit: LINE_CHARACTERS }
  const { answer, error } = useLive<EntriesAnswer>(`entries?${queryText({ map, kind, ...range })}`)
  const contested = useConflicts(kind === 'eventual' ? { map, prefix, after } : undefined)?.items ?? []
  if (answer === undefined) return <Missing error={error} />
  if (answer.items.length === 0) {
    return <Empty>{prefix === undefined ? 'The map is empty.' : `No key begins with “${prefix}”.`}</Empty>
  }
  const flag = ({ key }: EntryItem): VNode | false =>
    contested.some((each) => each.key === key) && (
      <ConflictLink query={{ map, prefix, after, key }}>in conflict</ConflictLink>
    )
  const columns = [
    { ...KEY_COLUMN, width: Math.min(KEY_PX, keyWidth(answer.items)) },
    VALUE_COLUMN,
    ...(contested.length > 0 ? [{ title: 'State', width: 90, cell: flag }] : []),
    ...(answer.items.some(({ ttl }) => ttl !== undefined) ? [EXPIRY_COLUMN] : []),
  ]
  return (
    <div>
      {error !== undefined && <Failed error={error} />}
      <Table caption="Keys" columns={columns} items={answer.items} keyOf={({ key }) => key} />
      <p class="pages">
        {counted(answer.items.length, 'key')}
        <PageButtons next={answer.next} />
      </p>
    </div>
  )
}

const KEY_COLUMN: Column<EntryItem> = { title: 'Key', cell: ({ key }) => <KeyLink>{key}</KeyLink> }

const VALUE_COLUMN: Column<EntryItem> = {
  title: 'Value',
  isProse: true,
  cell: (item) =>
    item.unreadable === undefined ? <ValueLine {...item} /> : <span class="bad">{item.unreadable}</span>,
}

const EXPIRY_COLUMN: Column<EntryItem> = {
  title: 'Expires in',
  isNumber: true,
  width: 110,
  cell: ({ ttl = 0 }) => <Span ms={ttl} />,
}
