/** A page with a list that the server filters, sorts and divides into pages. */

import type { ComponentChildren, VNode } from 'preact'
import type { Page } from '../../src/tool/server/schema/answer/basic.ts'
import { address, queryText } from '../address.ts'
import { useLive } from '../api/live.ts'
import { Missing } from './failure.tsx'
import { Filter } from './filter.tsx'
import { offsetOf, Paged, pageOf } from './paged.tsx'
import { type Column, Table } from './table.tsx'

interface ListProps<Item, Answer> {
  readonly title: string
  readonly path: string
  readonly noun: string
  readonly plural?: string
  /** The most items of a page. Default: as many as the server gives. */
  readonly limit?: number
  /** The label of the filter. */
  readonly search?: string
  readonly keyOf: (item: Item) => string
  readonly columns: readonly Column<Item>[]
  /** Whether only a filter shows an item, because it belongs to Troupe itself. */
  readonly isOwn?: (item: Item) => boolean
  /** The text for an empty list. */
  readonly none: string
  /** Says what the list does not cover. */
  readonly note?: (answer: Answer) => ComponentChildren
}

export function List<Item, Answer extends Page<Item> = Page<Item>>(props: ListProps<Item, Answer>): VNode {
  const { title, path, limit, search = 'Name contains', keyOf, columns, isOwn, none, note, ...words } = props
  const { filter, sort, order } = Object.fromEntries(address.value.query)
  const { answer, error } = useLive<Answer>(`${path}?${queryText({ filter, sort, order, offset: offsetOf(), limit })}`)
  const items = answer?.items.filter((item) => filter || isOwn?.(item) !== true) ?? []
  return (
    <>
      <header class="head">
        <h1>{title}</h1>
        <Filter name="filter" label={search} />
      </header>
      {answer === undefined ? (
        <Missing error={error} />
      ) : (
        <>
          {note?.(answer)}
          <Paged
            {...words}
            {...pageOf(answer.items, answer.total)}
            shown={items.length}
            total={answer.total - answer.items.length + items.length}
            none={filter ? `Nothing fits “${filter}”.` : none}
          >
            <Table caption={title} columns={columns} items={items} keyOf={keyOf} />
          </Paged>
        </>
      )}
    </>
  )
}
