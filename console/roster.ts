/** Lets the parts of a page tell the frame, or each other, about a state for as long as it lasts. */

import { type Signal, signal } from '@preact/signals'
import { useLayoutEffect } from 'preact/hooks'

/** Has a text once for each part that is in this state. */
export type Roster = Signal<readonly string[]>

export function roster(): Roster {
  return signal<readonly string[]>([])
}

/** Lists a text until it changes, or its part leaves the page. */
export function useEntry(list: Roster, text: string | false | undefined): void {
  useLayoutEffect(() => {
    if (!text) return
    list.value = [...list.peek(), text]
    return () => {
      list.value = list.peek().toSpliced(list.peek().indexOf(text), 1)
    }
  }, [list, text])
}

export function entriesOf(list: Roster): readonly string[] {
  return [...new Set(list.value)].sort()
}
