/** Prepares a new connection. */

import type { OwnClient } from './client.ts'

/** Names a row of `pg_stat_activity`. Another process may get the same id later, or on another server. */
export const BACKEND = `pid || ' ' || extract(epoch FROM backend_start)`

const GREET = 'SELECT pg_catalog.pg_is_in_recovery() AS "isStandby", pg_catalog.pg_backend_pid() AS pid'
const NAME = `SELECT ${BACKEND} AS backend FROM pg_stat_get_activity(pg_backend_pid())`

export async function beginSession(client: OwnClient): Promise<{ readonly isStandby: boolean }> {
  const [server] = await client.ask<{ isStandby: boolean; pid: number }>(GREET)
  // A pooler makes up the id that it tells at the login.
  if (server?.pid === client.processID) client.backend = (await client.ask<{ backend: string }>(NAME))[0]?.backend
  return { isStandby: server?.isStandby === true }
}
