/** The definitions that have stored entities, and the entities of one of them. */

import type { VNode } from 'preact'
import type { EntitiesAnswer, EntityItem, EntityTypeItem } from '../../src/tool/server/schema/answer/entity-state.ts'
import { address, linkTo, queryText } from '../address.ts'
import { useLive } from '../api/live.ts'
import { bytes } from '../number.ts'
import { Missing } from '../part/failure.tsx'
import { Filter } from '../part/filter.tsx'
import { List } from '../part/list.tsx'
import { Paged } from '../part/paged.tsx'
import { type Column, Table } from '../part/table.tsx'
import { Count, NameLink } from '../part/text.tsx'

export function EntitiesPage(): VNode {
  const entity = address.value.query.get('entity')
  if (entity !== null) return <Entities entity={entity} />
  return (
    <List<EntityTypeItem>
      title="Entities"
      path="entity-types"
      noun="definition"
      keyOf={(item) => item.entity}
      none="No entity is stored yet."
      columns={TYPE_COLUMNS}
    />
  )
}

const TYPE_COLUMNS: readonly Column<EntityTypeItem>[] = [
  {
    title: 'Definition',
    sort: 'entity',
    cell: ({ entity }) => (
      <NameLink page="entities" query={{ entity }}>
        {entity}
      </NameLink>
    ),
  },
  { title: 'Stored', sort: 'stored', isNumber: true, width: 100, cell: ({ stored }) => <Count value={stored} /> },
  {
    title: 'Failed timers',
    sort: 'failedTimers',
    isNumber: true,
    width: 112,
    cell: ({ failedTimers, timerQueue: queue }) =>
      failedTimers === 0 ? (
        <Count value={0} />
      ) : (
        <NameLink page="queue" query={{ queue, state: 'dead' }}>
          <Count value={failedTimers} tone="bad" />
        </NameLink>
      ),
  },
]

function Entities({ entity }: { readonly entity: string }): VNode {
  const { prefix, after } = Object.fromEntries(address.value.query)
  const { answer, error } = useLive<EntitiesAnswer>(`entities?${queryText({ entity, prefix, after })}`)
  return (
    <>
      <header class="head">
        <p class="parent">
          <a href={linkTo('entities')}>Entities</a>
        </p>
        <h1 class="name">{entity}</h1>
        <Filter name="prefix" label="Id begins with" />
      </header>
      {answer === undefined ? (
        <Missing error={error} />
      ) : (
        <Paged noun="entity" plural="entities" none="No entity fits." shown={answer.items.length} next={answer.next}>
          <Table caption="Entities" columns={columnsOf(entity)} items={answer.items} keyOf={({ id }) => id} />
        </Paged>
      )}
    </>
  )
}

function columnsOf(entity: string): readonly Column<EntityItem>[] {
  return [
    {
      title: 'Id',
      cell: ({ id }) => (
        <NameLink page="entity" query={{ entity, id }}>
          {id}
        </NameLink>
      ),
    },
    { title: 'Timers', isNumber: true, width: 70, cell: ({ timerCount }) => <Count value={timerCount} /> },
    { title: 'State', isNumber: true, width: 76, cell: ({ stateBytes }) => bytes(stateBytes) },
    { title: 'Version', isNumber: true, width: 70, cell: ({ version }) => version },
  ]
}
