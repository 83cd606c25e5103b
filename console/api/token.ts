/**
 * Keeps the token that the server asks for. The link that a node prints has the token behind `#`. From there it moves
 * into the browser's storage, so that it stays out of the history and of copied addresses.
 */

import { batch, computed, effect, signal } from '@preact/signals'
import { linkTo, replaceAddress } from '../address.ts'

/**
 * The name of the token in the browser's storage. It contains the page's address, because consoles of several clusters
 * can lie below one host.
 */
const PLACE = `troupe-token ${new URL('.', document.baseURI).pathname}`

const LINK = /^#token=([^&]*)/
const TOKEN = /^[\w-]+\.[\w-]+$/

const LOGIN = document.querySelector<HTMLMetaElement>('meta[name="troupe-user"]')?.content

/** The user of the application that serves this page under its own login. Then the page needs no token. */
export const user: { readonly name: string; readonly grants: readonly string[] } | undefined =
  LOGIN === undefined ? undefined : JSON.parse(decodeURIComponent(LOGIN))

/** The token: undefined while the page must ask for one, and empty for a user of the application. */
export const token = signal<string | undefined>(user === undefined ? (localStorage.getItem(PLACE) ?? undefined) : '')

/** Why the token was refused. Then no request follows until there is another token. */
export const refusal = signal<string | undefined>(undefined)

takeFromAddress(location.hash)
addEventListener('hashchange', ({ newURL }) => takeFromAddress(new URL(newURL).hash))
addEventListener('storage', followStorage)
// A page that comes back from the browser's cache has missed the events of its time there.
addEventListener('pageshow', ({ persisted }) => persisted && followStorage())

/** @param given a token, or a link with one */
export function useToken(given: string): void {
  const text = given.replace(/^.*#token=([^&]*).*$/s, '$1').trim()
  if (TOKEN.test(text)) localStorage.setItem(PLACE, text)
  batch(() => {
    token.value = TOKEN.test(text) ? text : undefined
    refusal.value = token.peek() ? undefined : 'This is no whole token: it has two parts, with a dot between them'
  })
}

/** Signs out of all tabs. */
export function forgetToken(): void {
  localStorage.removeItem(PLACE)
  signOut()
}

/** Calls a function whenever the token changes or is refused, so that nothing of one user stays for the next. */
export function onSignOut(forget: () => void): void {
  const session = computed(() => [token.value, refusal.value])
  effect(() => session.value && forget)
}

/** The right that an action needs on a dataset. */
export type Need = readonly [right: 'write' | 'admin', kind: string, name: string]

/** Returns the grant that the token lacks. This only spares the user a refusal: the server checks each request. */
export function missingGrant([right, kind, name]: Need): string | undefined {
  const isGranted = (user?.grants ?? grantsOf(token.value ?? '')).some((grant) => {
    const [, given, givenKind = kind, pattern = '*'] = /^(\w+)(?::(\w+)(?::(.+))?)?$/.exec(grant) ?? []
    const fits = pattern.endsWith('*') ? name.startsWith(pattern.slice(0, -1)) : name === pattern
    return (given === right || given === 'admin') && givenKind === kind && fits
  })
  if (!isGranted) return [right, kind, name].filter(Boolean).join(':')
  return name.startsWith('troupe/') ? missingGrant(['admin', 'cluster', '']) : undefined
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

/** The browser may have left this address already, because `hashchange` comes later. */
function takeFromAddress(hash: string): void {
  const [, given] = LINK.exec(hash) ?? []
  if (given === undefined || user !== undefined) return
  if (hash === location.hash) replaceAddress(linkTo('overview'))
  useToken(given)
}

/** Signs out with the other tabs. A tab without a valid token also signs in with them. */
function followStorage(event?: StorageEvent): void {
  if (user !== undefined || (event?.key ?? PLACE) !== PLACE) return
  const stored = localStorage.getItem(PLACE)
  // Another user may have signed in before this tab hears of the sign-out.
  const isEnded = event === undefined ? stored !== token.peek() : event.newValue === null
  if (isEnded && token.peek() !== undefined) signOut()
  if (stored !== null && (token.peek() === undefined || refusal.peek() !== undefined)) useToken(stored)
}

/** The address goes too, because it may have names and keys. */
function signOut(): void {
  batch(() => {
    token.value = undefined
    refusal.value = undefined
    replaceAddress(linkTo('overview'))
  })
}
