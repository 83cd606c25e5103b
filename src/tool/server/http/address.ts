/** Reads the address and the headers of a request. Refuses bytes that the usual parsers would replace. */

import { invalidArgument } from '../../../base/argument.ts'

/** Node gives each byte of a request's head as one character. */
const RAW_BYTE = /[\u0080-\u00ff]/g
const ESCAPED_BYTES = /(?:%[0-9a-f]{2})+/gi
const SHOWN_LENGTH = 60

/** Reads the target of a request, such as `/api/queue?queue=emails`. */
export function readTarget(target: string): { readonly path: string; readonly query: URLSearchParams } {
  const url = target.includes('#') ? null : URL.parse(`http://host${escaped(target)}`)
  if (url === null)
    throw invalidArgument(`the address must be a path and a query, got '${shortened(target)}': write # as %23`)
  const { pathname } = url
  return { path: pathname.includes('%') ? decoded(pathname, 'the path') : pathname, query: readSearch(url.search) }
}

export function readSearch(search: string): URLSearchParams {
  for (const bytes of search.match(ESCAPED_BYTES) ?? []) decoded(bytes, 'the query')
  return new URLSearchParams(search)
}

export function readHeader(name: string, bytes: string): string {
  return bytes.replace(/[\u0080-\u00ff]+/g, (run) => decoded(escaped(run), `the header \`${name}\``))
}

function escaped(bytes: string): string {
  return bytes.replace(RAW_BYTE, (byte) => `%${byte.charCodeAt(0).toString(16)}`)
}

function decoded(text: string, what: string): string {
  try {
    return decodeURIComponent(text)
  } catch (cause) {
    throw invalidArgument(
      `${what} must be UTF-8, got '${shortened(text)}': encode texts as UTF-8, such as %C3%BC for ü`,
      cause,
    )
  }
}

function shortened(text: string): string {
  return text.slice(0, SHOWN_LENGTH)
}
