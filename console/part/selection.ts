/** Counts the things that an action on many of them would change, and ties the action to them. */

import { useEffect, useState } from 'preact/hooks'
import type { SelectionAnswer } from '../../src/tool/server/schema/answer/queues.ts'
import { type Query, queryText } from '../address.ts'
import { type ApiError, call } from '../api/request.ts'
import { counted } from '../number.ts'

export type Typed = Readonly<Record<string, string>>

export interface Selection {
  /** The singular of the things, such as `dead letter`. */
  readonly noun: string
  /** The route that counts, with its query. */
  readonly path: string
  readonly query: (typed: Typed) => Query
  /** Reads the answer of a route that is no `selection`. */
  readonly read?: (answer: never) => SelectionAnswer
  /** Returns the parameters with which the action changes nothing that the count has not seen. */
  readonly bounds: (selected: SelectionAnswer) => Query
}

/** @param isWhole whether the server does the action at once or refuses it, so that it takes no `limit` */
export function messagesOf(query: Query, isWhole = false): Selection {
  return {
    noun: query.what === 'dead' ? 'dead letter' : 'message',
    path: 'selection',
    query: () => ({ ...query, quick: true }),
    bounds: ({ shown, total, next }) =>
      isWhole ? { shown } : { shown, limit: next === undefined ? total : undefined, background: true },
  }
}

/** Whether `shown` names all things of the action. A time names messages before they are counted. */
export function isNamed(selected: SelectionAnswer | undefined): boolean {
  return selected !== undefined && (selected.next === undefined || selected.shown.startsWith('until-'))
}

export function inWords({ noun }: Selection, selected: SelectionAnswer | undefined): string {
  if (selected !== undefined && selected.next === undefined) return counted(selected.total, noun)
  return selected?.total ? `at least ${counted(selected.total, noun)}` : `these ${noun}s`
}

interface Count {
  /** Has `next` while the count goes on. */
  readonly selected?: SelectionAnswer
  readonly error?: ApiError
}

/** Counts once for each query and `round`. */
export function useCount(selection: Selection | undefined, typed: Typed, round: number): Count {
  const query = selection?.query(typed)
  const key = query && `${round} ${queryText(query)}`
  const [count, setCount] = useState<Count & { readonly key?: string | undefined }>({})
  useEffect(() => {
    if (selection === undefined) return
    const stop = new AbortController()
    const { path, read = (answer: SelectionAnswer) => answer } = selection
    const countAll = async (): Promise<void> => {
      let all: SelectionAnswer | undefined
      do {
        const more = { ...query, after: all?.next, shown: all?.shown }
        const some = read(await call<never>('GET', path, more, { signal: stop.signal }))
        all = { ...some, total: some.total + (all?.total ?? 0) }
        if (!stop.signal.aborted) setCount({ key, selected: all })
      } while (all.next !== undefined)
    }
    countAll().catch((error: ApiError) => stop.signal.aborted || setCount({ key, error }))
    return () => stop.abort()
  }, [key])
  return count.key === key ? count : {}
}
