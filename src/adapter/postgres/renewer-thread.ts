/** The entry of the renewer's thread. It has one connection, and renews a row only when the program is late. */

import { once } from 'node:events'
import { type MessagePort, workerData } from 'node:worker_threads'
import type { Millis } from '../../base/time.ts'
import { pauseUnlessAborted } from '../../call/pause.ts'
import type { ToRenewer } from '../../platform/renewer/message.ts'
import { SharedRenewals } from '../../platform/renewer/shared-renewals.ts'
import { REAL_TIME } from '../shared/time.ts'
import { Database, type Statement } from './connection/database.ts'
import { AS_ENCODED, numbersArray } from './connection/encoding.ts'
import { Servers } from './connection/servers.ts'
import type { DelegatedRow, PostgresRenewerData } from './part/renewer.ts'

const CARRY: Statement = {
  text: 'SELECT unnest($3::bigint[]) AS id EXCEPT SELECT id FROM @.carry($1, $2, $3)',
  isWrite: false,
}
const VOUCH: Statement = { text: 'SELECT @.vouch($1) AS id', isWrite: false, isUnlogged: true }
const PING: Statement = { text: 'SELECT', isWrite: false }
const LOOK_MS: Millis = 50
/** A lost connection must be replaced early, because a blocked program could not give the password for a new one. */
const PING_MS: Millis = 5000
const ANSWER_MS: Millis = 3000
/** The part of the ttl after which a renewal is late. The program itself has sent one by then. */
const LATE = 0.55
/** The part of the ttl between two attempts. A missing row or a full server must not get one at each look. */
const RETRY_SHARE = 0.1
const triedAt: Record<DelegatedRow['table'], Millis> = { holds: 0, members: 0 }

void serve(workerData as PostgresRenewerData)

async function serve({ address, password, schema, port }: PostgresRenewerData): Promise<void> {
  const login = { address, password: typeof password === 'object' ? () => ask(password) : password }
  const database = new Database(new Servers(login), { schema, connections: 1, values: AS_ENCODED, durability: 'disk' })
  const { clock } = REAL_TIME
  const { closing } = database.calls
  const delegated = new Map<DelegatedRow, SharedRenewals>()
  port.on('message', ({ delegation, cells }: ToRenewer<DelegatedRow>) =>
    delegated.set(delegation, new SharedRenewals(clock, cells)),
  )
  port.once('close', () => void database.close())
  const ping = (): Promise<unknown> => database.query({ timeout: ANSWER_MS }, PING, []).catch(() => {})
  await ping()
  port.postMessage(null)
  for (let pingedAt = clock.now(); !closing.aborted; await pauseUnlessAborted(REAL_TIME, LOOK_MS, closing)) {
    // A failed renewal needs no handling, because a later look repeats it.
    for (const table of ['holds', 'members'] as const) await renewLate(database, delegated, table).catch(() => {})
    if (clock.now() - pingedAt < PING_MS) continue
    await ping()
    pingedAt = clock.now()
  }
  if (typeof password === 'object') password.close()
}

/** Renews all rows of a table if one is late. The program's places in lines then expire: it could not take a lock. */
async function renewLate(
  database: Database,
  delegated: Map<DelegatedRow, SharedRenewals>,
  table: DelegatedRow['table'],
): Promise<void> {
  const now = REAL_TIME.clock.now()
  for (const [row, { isEnded }] of delegated) if (isEnded) delegated.delete(row)
  const all = [...delegated].filter(([row, { answeredAt }]) => row.table === table && now - answeredAt < row.pauseLimit)
  const [late] =
    all.find(([{ ttl }, { sentAt, renewerSentAt }]) => now >= sentAt + ttl * LATE && now >= renewerSentAt + ttl / 4) ??
    []
  if (late === undefined || now < triedAt[table] + late.ttl * RETRY_SHARE) return
  triedAt[table] = now
  const ids = numbersArray(all.map(([{ id }]) => id))
  const term = Math.ceil(all.reduce((most, [{ ttl }]) => Math.max(most, ttl), 0))
  const [statement, values] = table === 'holds' ? [CARRY, [late.program ?? null, term, ids]] : [VOUCH, [ids]]
  const rows = await database.query<{ id: bigint }>({ timeout: ANSWER_MS }, statement, values)
  const renewed = new Set(rows.map(({ id }) => id))
  for (const [{ id }, renewals] of all) if (renewed.has(id)) renewals.renewerSentAt = now
}

async function ask(passwords: MessagePort): Promise<string> {
  passwords.postMessage(null)
  const [password] = await once(passwords, 'message')
  return String(password)
}
