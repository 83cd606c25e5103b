/** The entry of the deputy's thread. It has one connection, and renews a row only when the program is late. */

import { once } from 'node:events'
import { type MessagePort, workerData } from 'node:worker_threads'
import type { Millis } from '../../base/time.ts'
import { pauseUnlessAborted } from '../../call/pause.ts'
import type { ToDeputy } from '../../platform/deputy/message.ts'
import { SharedRenewals } from '../../platform/deputy/shared-renewals.ts'
import { REAL_TIME } from '../shared/time.ts'
import { Database, type Statement } from './connection/database.ts'
import { AS_ENCODED, numbersArray } from './connection/encoding.ts'
import { Servers } from './connection/servers.ts'
import type { Errand, PostgresDeputyData } from './part/deputy.ts'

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
const AGAIN = 0.1
const triedAt: Record<Errand['table'], Millis> = { holds: 0, members: 0 }

void serve(workerData as PostgresDeputyData)

async function serve({ address, password, schema, port }: PostgresDeputyData): Promise<void> {
  const login = { address, password: typeof password === 'object' ? () => ask(password) : password }
  const database = new Database(new Servers(login), { schema, connections: 1, values: AS_ENCODED, durability: 'disk' })
  const { clock } = REAL_TIME
  const { closing } = database.calls
  const errands = new Map<Errand, SharedRenewals>()
  port.on('message', ({ delegation, cells }: ToDeputy<Errand>) =>
    errands.set(delegation, new SharedRenewals(clock, cells)),
  )
  port.once('close', () => void database.close())
  const ping = (): Promise<unknown> => database.query({ timeout: ANSWER_MS }, PING, []).catch(() => {})
  await ping()
  port.postMessage(null)
  for (let pingedAt = clock.now(); !closing.aborted; await pauseUnlessAborted(REAL_TIME, LOOK_MS, closing)) {
    // A failed renewal needs no handling, because a later look repeats it.
    for (const table of ['holds', 'members'] as const) await renewLate(database, errands, table).catch(() => {})
    if (clock.now() - pingedAt < PING_MS) continue
    await ping()
    pingedAt = clock.now()
  }
  if (typeof password === 'object') password.close()
}

/** Renews all errands of a table if one is late. The program's places in lines then expire: it could not take a lock. */
async function renewLate(
  database: Database,
  errands: Map<Errand, SharedRenewals>,
  table: Errand['table'],
): Promise<void> {
  const now = REAL_TIME.clock.now()
  for (const [errand, { isEnded }] of errands) if (isEnded) errands.delete(errand)
  const all = [...errands].filter(
    ([errand, { answeredAt }]) => errand.table === table && now - answeredAt < errand.pauseLimit,
  )
  const [late] =
    all.find(([{ ttl }, { sentAt, deputyAt }]) => now >= sentAt + ttl * LATE && now >= deputyAt + ttl / 4) ?? []
  if (late === undefined || now < triedAt[table] + late.ttl * AGAIN) return
  triedAt[table] = now
  const ids = numbersArray(all.map(([{ id }]) => id))
  const term = Math.ceil(all.reduce((most, [{ ttl }]) => Math.max(most, ttl), 0))
  const [statement, values] = table === 'holds' ? [CARRY, [late.program ?? null, term, ids]] : [VOUCH, [ids]]
  const rows = await database.query<{ id: bigint }>({ timeout: ANSWER_MS }, statement, values)
  const renewed = new Set(rows.map(({ id }) => id))
  for (const [{ id }, renewals] of all) if (renewed.has(id)) renewals.deputyAt = now
}

async function ask(passwords: MessagePort): Promise<string> {
  passwords.postMessage(null)
  const [password] = await once(passwords, 'message')
  return String(password)
}
