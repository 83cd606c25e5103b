/**
 * Keeps the token that the server asks for. The link that a node prints has the token behind `#`. From there it moves
 * into the browser's storage, so that it stays out of the history and of copied addresses.
 */

import { signal } from '@preact/signals'
import { linkTo, replaceAddress } from '../address.ts'

/**
 * The name of the token in the browser's storage. It contains the page's address, because consoles of several clusters
 * can lie below one host.
 */
const PLACE = `troupe-token ${new URL('.', document.baseURI).pathname}`

const LINK = /^#token=([^&]+)/

const LOGIN = document.querySelector<HTMLMetaElement>('meta[name="troupe-user"]')?.content

/** The user of the application that serves this page under its own login. Then the page needs no token. */
export const user: { readonly name: string; readonly grants: readonly string[] } | undefined =
  LOGIN === undefined ? undefined : JSON.parse(decodeURIComponent(LOGIN))

/** The token: undefined while the page must ask for one, and empty for a user of the application. */
export const token = signal<string | undefined>(
  user === undefined ? (takeFromAddress() ?? localStorage.getItem(PLACE) ?? undefined) : '',
)

/** Whether the server has refused the token. Then no request follows until there is another token. */
export const isRefused = signal(false)

addEventListener('hashchange', () => {
  const given = takeFromAddress()
  if (given !== undefined) useToken(given)
})

export function useToken(given: string): void {
  localStorage.setItem(PLACE, given)
  token.value = given
  isRefused.value = false
}

export function forgetToken(): void {
  localStorage.removeItem(PLACE)
  token.value = undefined
}

/**
 * Whether the token names a right on a dataset. This only spares the user a refusal: the server checks each request.
 */
export function isGranted(right: string, kind: string, name: string): boolean {
  return (user?.grants ?? grantsOf(token.value ?? '')).some((grant) => {
    const [, given, givenKind = kind, pattern = '*'] = /^(\w+)(?::(\w+)(?::(.+))?)?$/.exec(grant) ?? []
    const fits = pattern.endsWith('*') ? name.startsWith(pattern.slice(0, -1)) : name === pattern
    return (given === right || given === 'admin') && givenKind === kind && fits
  })
}

/** A token begins with its claims, as JSON in Base64 for URLs. */
function grantsOf(given: string): readonly string[] {
  const [claims = ''] = given.split('.')
  try {
    return (JSON.parse(atob(claims.replaceAll('-', '+').replaceAll('_', '/'))) as { grants?: string[] }).grants ?? []
  } catch {
    return []
  }
}

function takeFromAddress(): string | undefined {
  const [, given] = LINK.exec(location.hash) ?? []
  if (given === undefined || user !== undefined) return undefined
  replaceAddress(linkTo('overview'))
  const decoded = decodeURIComponent(given)
  localStorage.setItem(PLACE, decoded)
  return decoded
}
