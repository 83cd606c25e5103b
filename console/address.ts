/**
 * The place in the console that the browser's address names, such as `#/queues?sort=waiting`. This place stands behind
 * `#`, so that no server and no proxy sees the names and keys in it.
 */

import { signal } from '@preact/signals'

export type Query = Readonly<Record<string, string | number | boolean | undefined>>

interface Address {
  /** The address as the browser has it, from `#` on. */
  readonly hash: string
  readonly page: string
  readonly query: URLSearchParams
  /** Whether the query is UTF-8. If it is not, `query` has other names than the address. */
  readonly isText: boolean
}

export const address = signal<Address>(read())

addEventListener('hashchange', () => {
  address.value = read()
})

export function linkTo(page: string, query: Query = {}): string {
  const text = queryText(query)
  return text === '' ? `#/${page}` : `#/${page}?${text}`
}

/** Shows another place. The browser's history gets no new entry. */
export function replaceAddress(link: string): void {
  history.replaceState(null, '', link)
  address.value = read()
}

/**
 * Changes some parameters of an address; undefined removes a parameter. It does nothing if the browser has left that
 * address, which can happen some time before `hashchange` comes.
 */
export function changeQuery(changes: Query, { hash, page, query }: Address = address.peek()): void {
  if (hash === location.hash) replaceAddress(linkTo(page, { ...Object.fromEntries(query), ...changes }))
}

/** Changes the filter or the order of a list, which then begins with its first page. */
export function changeList(changes: Query): void {
  changeQuery({ after: undefined, offset: undefined, ...changes })
}

/** Names the thing that a page or an answer is about. Nothing that belongs to another thing may be shown for it. */
export function subjectOf(query: URLSearchParams): string {
  return JSON.stringify(
    ['node', 'queue', 'map', 'kind', 'topic', 'workflow', 'entity', 'id'].map((name) => query.get(name)),
  )
}

/** Writes parameters as the query of an address. Undefined and empty values are left out. */
export function queryText(query: Query): string {
  const given = Object.entries(query).filter(([, value]) => value !== undefined && value !== '')
  return new URLSearchParams(given.map(([name, value]) => [name, String(value)])).toString()
}

function read(): Address {
  const { hash } = location
  const [page = '', query = ''] = hash.replace(/^#\/?/, '').split(/\?(.*)/s, 2)
  return { hash, page: page === '' ? 'overview' : page, query: new URLSearchParams(query), isText: isText(query) }
}

function isText(query: string): boolean {
  try {
    // Use the result of the decoding, or the minifier would remove the call.
    return [...query.matchAll(/(?:%[0-9a-f]{2})+/gi)].every(([bytes]) => decodeURIComponent(bytes) !== '')
  } catch {
    return false
  }
}
