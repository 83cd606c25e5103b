/** One page of a list, with its size and the buttons for the first and the next one. The address names the page. */

import type { ComponentChildren, VNode } from 'preact'
import { address, changeQuery } from '../address.ts'
import { count, counted } from '../number.ts'
import { Empty } from './text.tsx'

interface PagedProps {
  /** The singular of the items, and their plural if that is irregular. */
  readonly noun: string
  readonly plural?: string
  /** The text for an empty list. */
  readonly none: string
  /** How many items the page has. */
  readonly shown: number
  /** The position of the next page; undefined at the end. */
  readonly next: string | number | undefined
  /** The size of the whole list, if that is known. */
  readonly total?: number | undefined
  /** Whether the list may be longer than `total`. */
  readonly isMinimum?: boolean | undefined
  /** Follows the size, such as `, oldest first`. */
  readonly remark?: string | false
  /** The parameter of the address. Default `after`. */
  readonly name?: string
  readonly children: ComponentChildren
}

export function Paged(props: PagedProps): VNode {
  const { noun, plural, none, shown, next, total = shown, isMinimum, remark, name = 'after', children } = props
  const isLater = address.value.query.has(name)
  const isPart = isLater || next !== undefined
  return (
    <>
      {shown > 0 ? children : <Empty>{isPart ? 'This page of the list is empty.' : none}</Empty>}
      <p class="pages">
        {shown > 0 && (
          <span>
            {shown < total && `${count(shown)} of `}
            {isMinimum && 'at least '}
            {counted(total, noun, plural)}
            {isPart && props.total === undefined && ' on this page'}
            {remark}
          </span>
        )}
        {isLater && (
          <button type="button" onClick={() => changeQuery({ [name]: undefined })}>
            First page
          </button>
        )}
        {next !== undefined && (
          <button type="button" onClick={() => changeQuery({ [name]: next })}>
            Next page
          </button>
        )}
      </p>
    </>
  )
}

/** The offset of the page that the address names, for a list without cursors. */
export function offsetOf(name = 'after'): number {
  return Number.parseInt(address.value.query.get(name) ?? '', 10) || 0
}

/** The size and the successor of such a page. */
export function pageOf(
  items: readonly unknown[],
  total: number,
  name = 'after',
): Pick<PagedProps, 'shown' | 'total' | 'next' | 'name'> {
  const end = offsetOf(name) + items.length
  return { shown: items.length, total, next: end < total ? end : undefined, name }
}
