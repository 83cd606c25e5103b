/**
 * Refuses requests that a browser sends on behalf of another site. Such a site has no token. The checks in this file
 * also protect the routes without a token, and hold if a token ever leaks into a browser.
 */

import { invalidArgument } from '../../../base/argument.ts'
import { TroupeError } from '../../../base/error.ts'
import type { HttpRequest } from '../http/exchange.ts'

const LOOPBACK = /^(localhost|.+\.localhost|127(\.\d{1,3}){3}|\[::1\])$/

/**
 * Checks the name by which the client has called this server. Otherwise a site whose name resolves to this machine
 * (DNS rebinding) could read the answer as its own.
 *
 * @param known names of this server besides its addresses
 */
export function checkHost(request: HttpRequest, known: readonly string[]): void {
  const host = nameOf(request.header('host') ?? '')
  const arrivedAt = request.arrivedAt.replace(/^::ffff:/, '')
  const own = arrivedAt.includes(':') ? `[${arrivedAt}]` : arrivedAt
  if (host === own || LOOPBACK.test(host) || known.includes(host)) return
  throw new TroupeError(
    'FORBIDDEN',
    `this server does not accept requests to the host name '${host.slice(0, 100)}': add it to \`httpHosts\` (or TROUPE_HTTP_HOSTS) if browsers use this name`,
  )
}

/** Checks that a request of a browser comes from a page of this server. */
export function checkOrigin(request: HttpRequest, known: readonly string[]): void {
  const site = request.header('sec-fetch-site')
  const origin = request.header('origin')
  // Browsers send the header `sec-fetch-site` only over HTTPS and to the machine itself, but a page can never set it.
  if (site === 'same-origin' || site === 'none' || (site === undefined && origin === undefined)) return
  const from = nameOf((origin ?? '').replace(/^https?:\/\//, ''))
  const isOwn = from === nameOf(request.header('host') ?? '') || known.includes(from)
  if (site === undefined && isOwn) return
  throw new TroupeError(
    'FORBIDDEN',
    "a page of another site may not use this server: send the request from a program instead of a browser. If the page belongs to this server and comes through a proxy, add the name in the browser's address bar to `httpHosts` (TROUPE_HTTP_HOSTS)",
  )
}

/**
 * Checks that a request of a browser comes from a page with the origin of this server. Unlike a token, a cookie also
 * accompanies the requests of other sites, subdomains and ports.
 */
export function checkSite({ header }: HttpRequest, trusted: readonly string[]): void {
  const [site, origin] = [header('sec-fetch-site'), header('origin')]
  if (site === 'same-origin' || site === 'none' || (origin !== undefined && trusted.includes(origin))) return
  const host = (header('host') ?? header(':authority'))?.toLowerCase()
  if (site === undefined && (origin === undefined || origin.replace(/^https?:\/\//, '') === host)) return
  throw new TroupeError(
    'FORBIDDEN',
    'a page of another site may not use this server. If the page belongs to the application, add its origin to the option `origins`',
  )
}

export function checkJson(request: Pick<HttpRequest, 'header'>): void {
  const type = request.header('content-type') ?? ''
  if (/^application\/(?:vnd\.troupe\+)?json\s*(;|$)/i.test(type)) return
  throw invalidArgument(`the body must be JSON, with the header \`content-type: application/json\`, got '${type}'`)
}

/** Removes the port. */
function nameOf(host: string): string {
  return host.replace(/:\d*$/, '').toLowerCase()
}
