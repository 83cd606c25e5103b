/** Helps drivers to connect: to one of several servers, and over TLS. */

import { isIP } from 'node:net'
import { isTroupeError } from '../../base/error.ts'
import { tlsRemedy } from '../../contract/convention/tls-failure.ts'

/** Returns the option with which TLS names the server (SNI). Node leaves it out by default, and it is never an IP address. */
export function serverName(hostname: string): { readonly servername?: string } {
  return isIP(hostname) === 0 ? { servername: hostname } : {}
}

/**
 * Tries one server after the other, and returns the first success. If all fail, a refused login or certificate goes
 * before the error of a server that is down.
 */
export async function firstThatAnswers<Server, Answer>(
  servers: Iterable<Server>,
  ask: (server: Server) => Promise<Answer>,
): Promise<Answer> {
  const failures: unknown[] = []
  for (const server of servers) {
    try {
      return await ask(server)
    } catch (error) {
      if (isTroupeError(error, 'CLOSED')) throw error
      failures.push(error)
    }
  }
  throw failures.find(isRefusal) ?? failures[0]
}

/** Returns the servers from a position on, and then those before it. */
export function beginningAt<Server>(servers: readonly Server[], position: number): readonly Server[] {
  const first = position % servers.length
  return [...servers.slice(first), ...servers.slice(0, first)]
}

function isRefusal(error: unknown): boolean {
  return (isTroupeError(error) && !error.retryable) || tlsRemedy(String(error)) !== undefined
}
