/** Aligns, cuts and wraps text by its width on a terminal, where a Japanese character or an emoji takes two columns. */

import { required } from '../../../base/assert.ts'
import { visible } from './text.ts'

type Rows = readonly (readonly string[])[]

const ASCII = /^[ -~]*$/

/**
 * Returns the layout for any text. It loads `string-width` only now: the tables of Unicode would make each start of
 * `troupe` a sixth slower.
 */
export async function loadLayout(width: number = Number.POSITIVE_INFINITY): Promise<Layout> {
  const { default: stringWidth } = await import('string-width')
  return new Layout(width, stringWidth)
}

/** Aligns the columns of rows, however long the lines become. */
export async function columns(rows: Rows): Promise<string> {
  const isAscii = rows.every((cells) => cells.slice(0, -1).every((cell) => ASCII.test(cell)))
  return (isAscii ? new Layout(Number.POSITIVE_INFINITY) : await loadLayout()).columns(rows)
}

export class Layout {
  /** The number of columns that a line may have. */
  readonly width: number
  readonly widthOf: (text: string) => number

  /** @param widthOf the default suits only text in which each character takes one column, such as the help pages */
  constructor(width: number, widthOf: (text: string) => number = ({ length }) => length) {
    this.width = width
    this.widthOf = widthOf
  }

  /** Aligns the columns of rows, and wraps the last column. */
  columns(rows: Rows, width: number = this.width): string {
    const shown = rows.map((cells) => cells.map(visible))
    const widths: number[] = []
    for (const cells of shown) {
      for (const [at, cell] of cells.slice(0, -1).entries()) widths[at] = Math.max(widths[at] ?? 0, this.widthOf(cell))
    }
    const indent = widths.reduce((sum, each) => sum + each + 2, 0)
    const lines = shown.flatMap((cells) => {
      const head = cells
        .slice(0, -1)
        .reduce((text, cell, at) => `${text}${this.pad(cell, required(widths[at], 'the width of a column'))}  `, '')
      const parts = this.wrap(cells.at(-1) ?? '', width - indent)
      return parts.map((part, at) => `${at === 0 ? head : ' '.repeat(this.widthOf(head))}${part}`.trimEnd())
    })
    return lines.join('\n')
  }

  /** Aligns rows, but leaves out the last columns until every line fits, and cuts a single column that is too wide. */
  fitted(rows: Rows): readonly string[] {
    for (let kept = rows[0]?.length ?? 0; ; kept--) {
      const narrower = rows.map((cells) => cells.slice(0, kept))
      const lines = this.columns(narrower, Number.POSITIVE_INFINITY).split('\n')
      if (kept <= 1 || lines.every((line) => this.widthOf(line) <= this.width))
        return lines.map((line) => this.cut(line))
    }
  }

  pad(text: string, width: number): string {
    return text + ' '.repeat(Math.max(0, width - this.widthOf(text)))
  }

  /** Ends a text that is too wide with `…`, between two whole characters. */
  cut(text: string, width: number = this.width): string {
    if (this.widthOf(text) <= width) return text
    let kept = ''
    for (const { segment } of new Intl.Segmenter().segment(text)) {
      if (this.widthOf(kept + segment) >= width) break
      kept += segment
    }
    return `${kept}…`
  }

  /** Breaks a text between words into lines. */
  wrap(text: string, width: number = this.width): readonly string[] {
    if (width === Number.POSITIVE_INFINITY) return [text]
    const lines: string[] = []
    for (const word of text.split(' ')) {
      const longer = `${lines.at(-1)} ${word}`
      if (lines.length > 0 && this.widthOf(longer) <= width) lines[lines.length - 1] = longer
      else lines.push(word)
    }
    return lines
  }
}

/** Puts each item behind its parent, with its depth. Siblings keep their order. */
export function inTree<Item>(
  items: readonly Item[],
  placeOf: (item: Item) => { readonly id: string; readonly parent?: string | undefined },
): readonly (readonly [item: Item, depth: number])[] {
  const known = new Set(items.map((item) => placeOf(item).id))
  const children = new Map<string, Item[]>()
  for (const item of items) {
    const { id, parent = '' } = placeOf(item)
    // An item is a root if its parent is missing, as when that runs in another system, or if it is its own parent.
    const above = known.has(parent) && parent !== id ? parent : ''
    children.getOrInsert(above, []).push(item)
  }
  const placed: [Item, number][] = []
  const open: [Item, number][] = []
  const enter = (id: string, depth: number): void => {
    for (const child of (children.get(id) ?? []).toReversed()) open.push([child, depth])
    children.delete(id)
  }
  enter('', 0)
  for (let next = open.pop(); next !== undefined; next = open.pop()) {
    placed.push(next)
    enter(placeOf(next[0]).id, next[1] + 1)
  }
  // Put malformed items that are each other's parents last.
  return [...placed, ...[...children.values()].flatMap((left) => left.map((item): [Item, number] => [item, 0]))]
}
