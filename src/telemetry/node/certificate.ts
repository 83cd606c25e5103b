/** Describes the expiry of certificates, for logs and for `troupe doctor`. */

import { dateAt } from '../../base/calendar/date.ts'
import type { WallMillis } from '../../base/time.ts'
import type { CertificateFacts } from './facts.ts'

/** Says when a certificate expires, and what to do. */
export function describeExpiry({ name, file, until, hasExpired }: CertificateFacts): string {
  const event = hasExpired ? 'expired' : 'expires'
  const effect = hasExpired
    ? 'Others refuse new connections with it.'
    : 'From then on, others refuse new connections with it.'
  return `the certificate '${name}' in ${file} ${event} on ${dateOf(until)}. ${effect} Replace the file; no restart is needed.`
}

export function dateOf(time: WallMillis): string {
  return `${dateAt(time).toISOString().slice(0, 16).replace('T', ' ')} UTC`
}
