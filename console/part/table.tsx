/** A real table of any length: it renders the rows that are on the screen, and keeps their place free for all others. */

import { signal } from '@preact/signals'
import type { ComponentChildren, RefObject, VNode } from 'preact'
import { useEffect, useLayoutEffect, useRef, useState } from 'preact/hooks'
import { address, changeList } from '../address.ts'
import { Fact } from './text.tsx'

export interface Column<Item> {
  readonly title: string
  /** The head of the column if it is more than a title. */
  readonly head?: VNode
  /** The name of this column in the address and in requests; absent if the table cannot be sorted by it. */
  readonly sort?: string
  readonly isNumber?: boolean
  /** Whether the cells have sentences, such as errors. They wrap, and on a phone they get a row of their own. */
  readonly isProse?: boolean
  /** Whether a phone shows the column below its row. A long table has no room for that, and leaves it out. */
  readonly isMinor?: boolean
  /** The width of the column in pixels. Columns without a width share the rest. */
  readonly width?: number
  readonly cell: (item: Item) => ComponentChildren
}

interface TableProps<Item> {
  readonly caption: string
  /** Whether the columns widen to fit their content. */
  readonly isFitted?: boolean
  readonly columns: readonly Column<Item>[]
  readonly items: readonly Item[]
  readonly keyOf: (item: Item) => string
  /** The index of the first item, if `items` is a part of a longer list with `total` rows. */
  readonly offset?: number
  readonly total?: number
  readonly onRange?: (range: Range) => void
  /** The content below an open item; undefined for a closed one. */
  readonly detail?: (item: Item) => VNode | undefined
}

export interface Range {
  readonly first: number
  /** Excluded. */
  readonly end: number
}

const ROW_PX = 31
/** The least width of a column without a width. A table scrolls sideways on a screen that is too narrow for it. */
const LEAST_PX = 140
/** How many rows are rendered beyond both edges of the screen, so that scrolling shows no gap. */
const MARGIN_ROWS = 12
/** The longest table that is rendered whole. */
const SHORT_ROWS = 120
const POINTER_MS = 8_000

const PHONE = matchMedia('(max-width: 760px)')
export const isPhone = signal(PHONE.matches)

PHONE.addEventListener('change', () => {
  isPhone.value = PHONE.matches
})

export function Table<Item>(props: TableProps<Item>): VNode {
  const { offset = 0, total = props.items.length, onRange, detail } = props
  const apart = isPhone.value ? props.columns.slice(1).find(({ isProse }) => isProse) : undefined
  const minors = props.columns.filter(({ isMinor }) => isMinor && isPhone.value)
  const columns = props.columns.filter((column) => column !== apart && !minors.includes(column))
  const body = useRef<HTMLTableSectionElement>(null)
  const range = useVisible(body, total)
  // Only the rows of a whole table may differ in their height.
  const isWhole = total <= SHORT_ROWS || detail !== undefined || props.columns.some(({ isProse }) => isProse)
  const { first, end } = isWhole ? { first: 0, end: total } : range
  const items = useSteady(props, body)
  useEffect(() => onRange?.(range), [range.first, range.end])
  const least = columns.reduce((sum, { width = LEAST_PX }) => sum + width, 0)
  const shown = Array.from({ length: Math.max(0, end - first) }, (_, at) => first + at)
  return (
    <div class="broad">
      <table
        class={`${isWhole ? 'whole' : ''} ${props.isFitted ? 'fitted' : ''}`}
        aria-rowcount={total + 1}
        style={{ '--least': `${least}px` }}
      >
        <caption class="unseen">{props.caption}</caption>
        <colgroup>
          {columns.map(({ title, width }) => (
            <col key={title} style={width === undefined ? {} : { '--width': `${width}px` }} />
          ))}
        </colgroup>
        <Head columns={columns} />
        <tbody ref={body}>
          <Gap rows={first} />
          {shown.map((index) => {
            const item = items[index - offset]
            if (item === undefined) return <Gap key={`row ${index}`} rows={1} />
            const key = props.keyOf(item)
            const row = <Row key={key} item={item} index={index} columns={columns} />
            const below = asideOf(item, apart, isWhole ? minors : []) ?? detail?.(item)
            return below === undefined
              ? row
              : [row, <Below key={`${key} below`} columns={columns.length} content={below} />]
          })}
          <Gap rows={total - end} />
        </tbody>
      </table>
    </div>
  )
}

/** The cells that a phone shows below their row. */
function asideOf<Item>(
  item: Item,
  apart: Column<Item> | undefined,
  minors: readonly Column<Item>[],
): VNode | undefined {
  const prose = apart?.cell(item)
  if (!prose && minors.length === 0) return undefined
  return (
    <div class="prose">
      {prose}
      {minors.length > 0 && (
        <dl class="minor">
          {minors.map(({ title, cell }) => (
            <Fact key={title} name={title}>
              {cell(item)}
            </Fact>
          ))}
        </dl>
      )}
    </div>
  )
}

function Head<Item>({ columns }: { readonly columns: readonly Column<Item>[] }): VNode {
  const { query } = address.value
  const [by, order] = [query.get('sort'), query.get('order')]
  return (
    <thead>
      <tr>
        {columns.map(({ title, head = title, sort, isNumber }) => {
          const direction =
            sort !== undefined && sort === by ? (order === 'desc' ? 'descending' : 'ascending') : undefined
          // Sort numbers in descending order first: people who sort by a number look for the largest ones.
          const first = isNumber ? 'desc' : 'asc'
          const next = direction === undefined ? first : direction === 'ascending' ? 'desc' : 'asc'
          return (
            <th
              key={title}
              scope="col"
              class={isNumber ? 'number' : ''}
              aria-sort={sort === undefined ? undefined : (direction ?? 'none')}
            >
              {sort === undefined ? (
                head
              ) : (
                <button type="button" class="sort" onClick={() => changeList({ sort, order: next })}>
                  {title}
                </button>
              )}
            </th>
          )
        })}
      </tr>
    </thead>
  )
}

interface RowProps<Item> {
  readonly item: Item
  readonly index: number
  readonly columns: readonly Column<Item>[]
}

function Row<Item>({ item, index, columns }: RowProps<Item>): VNode {
  return (
    <tr aria-rowindex={index + 2}>
      {columns.map(({ title, isNumber, isProse, cell }, at) => {
        const style = isNumber ? 'number' : isProse ? 'prose' : ''
        return at === 0 ? (
          <th key={title} scope="row" class={style}>
            {cell(item)}
          </th>
        ) : (
          <td key={title} class={style}>
            {cell(item)}
          </td>
        )
      })}
    </tr>
  )
}

function Below({ columns, content }: { readonly columns: number; readonly content: VNode }): VNode {
  return (
    <tr class="below">
      <td colSpan={columns}>{content}</td>
    </tr>
  )
}

/** Fills the place of the rows that are not rendered. */
function Gap({ rows }: { readonly rows: number }): VNode | null {
  return rows <= 0 ? null : <tr class="gap" style={{ height: `${rows * ROW_PX}px` }} />
}

/** Finds the rows of a table that are on the screen. */
function useVisible(body: RefObject<HTMLElement | null>, total: number): Range {
  const [range, setRange] = useState<Range>({ first: 0, end: Math.min(total, 60) })
  useLayoutEffect(() => {
    const measure = (): void => {
      const top = body.current?.getBoundingClientRect().top ?? 0
      const first = Math.max(0, Math.min(total, Math.floor(-top / ROW_PX) - MARGIN_ROWS))
      const end = Math.max(first, Math.min(total, Math.ceil((innerHeight - top) / ROW_PX) + MARGIN_ROWS))
      setRange((known) => (known.first === first && known.end === end ? known : { first, end }))
    }
    measure()
    addEventListener('scroll', measure, { passive: true })
    addEventListener('resize', measure)
    return () => {
      removeEventListener('scroll', measure)
      removeEventListener('resize', measure)
    }
  }, [total])
  return range
}

/**
 * Keeps rows in their places while somebody is about to use one: while the focus is in the table, and for some seconds
 * after the pointer moved in it. Values still change, rows that are gone disappear, and new ones come last.
 */
function useSteady<Item>(
  { items, keyOf, offset }: TableProps<Item>,
  body: RefObject<HTMLElement | null>,
): readonly Item[] {
  const shown = useRef<readonly Item[]>([])
  const pointedAt = useRef(0)
  const place = useRef('')
  useEffect(() => {
    const moved = (): void => {
      pointedAt.current = Date.now()
    }
    body.current?.addEventListener('pointermove', moved)
    return () => body.current?.removeEventListener('pointermove', moved)
  }, [])
  const isUsed = body.current?.contains(document.activeElement) || Date.now() - pointedAt.current < POINTER_MS
  const presentPlace = `${offset} ${address.value.query}`
  const isSame = place.current === presentPlace
  place.current = presentPlace
  shown.current = isUsed && isSame ? inOrderOf(shown.current, items, keyOf) : items
  return shown.current
}

function inOrderOf<Item>(
  former: readonly Item[],
  items: readonly Item[],
  keyOf: (item: Item) => string,
): readonly Item[] {
  const left = new Map(items.map((item) => [keyOf(item), item]))
  const kept: Item[] = []
  for (const item of former) {
    const present = left.get(keyOf(item))
    if (present !== undefined) kept.push(present)
    left.delete(keyOf(item))
  }
  return [...kept, ...left.values()]
}
