/** One map: its keys by prefix, the value of one key, and changes as they happen. */

import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import type { Page } from '../../src/tool/server/schema/answer/basic.ts'
import type { EntriesAnswer, EntryItem, MapItem } from '../../src/tool/server/schema/answer/maps.ts'
import { address, changeList, changeQuery, linkTo, queryText } from '../address.ts'
import { useEngineHas } from '../api/engine.ts'
import { useLive } from '../api/live.ts'
import { counted } from '../number.ts'
import { type Action, ActionButton } from '../part/action.tsx'
import { Button } from '../part/button.tsx'
import { Changes } from '../part/changes.tsx'
import { Conflict, ConflictCount, ConflictLink, Conflicts, useConflicts } from '../part/conflicts.tsx'
import { Entry } from '../part/entry.tsx'
import { Missing } from '../part/failure.tsx'
import { Filter } from '../part/filter.tsx'
import { KeyLink } from '../part/key-link.tsx'
import { keyWidth } from '../part/message-state.tsx'
import { Paged } from '../part/paged.tsx'
import { Ranges } from '../part/ranges.tsx'
import type { Selection } from '../part/selection.ts'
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
  const isListed = useEngineHas()('maps.list')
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
          <Button need={['write', 'map', map]} press={() => setIsAdding(true)}>
            Add a key
          </Button>
          {kind !== 'paxos' && <ActionButton action={clearing(map, kind, isListed)} />}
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

function clearing(map: string, kind: string, isListed: boolean): Action {
  const selection: Selection = {
    noun: 'key',
    path: 'maps',
    query: () => ({ filter: map }),
    read: ({ items }: Page<MapItem>) => {
      // A plain name also means the only map that has it with a placement.
      const named = items.filter((item) => item.kind === kind && (item.map === map || item.map.startsWith(`${map}@`)))
      return { total: (named.find((item) => item.map === map) ?? named[0])?.keys ?? 0, shown: '' }
    },
    bounds: () => ({}),
  }
  return {
    label: 'Delete map',
    question: (keys) => `Delete this map with ${keys || 'all its keys'}?`,
    ...(isListed && { selection }),
    facts: { Map: map, Effect: 'All keys go, whatever the filter says, and also those that come until then.' },
    path: 'map/clear',
    query: { map, kind },
    done: (changed) => `${counted(changed, 'key')} deleted.`,
    confirm: map,
    mayDouble: true,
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
  const none = prefix === undefined ? 'The map is empty.' : `No key begins with “${prefix}”.`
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
      <Paged noun="key" none={none} shown={answer.items.length} next={answer.next}>
        <Table caption="Keys" columns={columns} items={answer.items} keyOf={({ key }) => key} />
      </Paged>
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
