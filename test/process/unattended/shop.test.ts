/** The campaign `unattended`. Each kind of event happens at least once. */

import { setTimeout as sleep } from 'node:timers/promises'
import { expect, test } from 'vitest'
import { SeededRandom } from '../../../src/base/random.ts'
import { open } from '../../../src/platform/open.ts'
import { optionOf, sizeOf } from '../../campaign.ts'
import { HAS_S3, type S3Server, startS3 } from '../../s3.ts'
import { until } from '../os-process.ts'
import { type Stage, staged } from '../stage.ts'
import { audit, auditPayments, fillShelves } from './audit.ts'
import { Customers } from './customers.ts'
import { becomeWhole, FAULTS, FEWEST_REPLICAS, ORDERLY, pick, type World } from './events.ts'
import { canMount, Platform } from './platform.ts'

const DURATION_MS = sizeOf('unattended', 0) * 60_000
const CUSTOMERS = 4
const BACKUP_EVERY_MS = 30_000
const NEEDS = 'the right to mount disks, and the S3 server that `.ci/run` installs'
const SETTINGS = {
  SESSION_SECRET: 'a secret that is only for testing the shop',
  TROUPE_ROLES: 'automatic',
}

interface Span {
  readonly name: string
  readonly from: number
  readonly until: number
}

/** Starts the shop on empty disks, and returns a client. */
async function launch(stage: Stage, platform: Platform): Promise<World['observer']> {
  await platform.growTo(FEWEST_REPLICAS)
  const observer = await open({ connect: platform.addresses })
  stage.afterwards(() => observer.close())
  return observer
}

/** Lets all kinds of events happen in a random order, again and again. Notes when each has happened. */
async function play(world: World, spans: Span[]): Promise<void> {
  const events = Object.entries({ ...ORDERLY, ...FAULTS })
  const end = performance.now() + DURATION_MS
  for (let due = events; spans.length < events.length || performance.now() < end;) {
    const [name, happen] = pick(due, world.random)
    due = due.length === 1 ? events : due.filter(([other]) => other !== name)
    if (name in FAULTS) await becomeWhole(world)
    const from = performance.now()
    world.platform.journal.announce(`${name}, with ${world.platform.replicas.length} replicas`)
    await happen(world)
    if (name in FAULTS) await becomeWhole(world)
    spans.push({ name, from, until: performance.now() })
  }
  await becomeWhole(world)
}

/** Only a request that meets a fault may fail. */
function checkRequests(stage: Stage, customers: Customers, spans: readonly Span[]): void {
  const faults = spans.filter(({ name }) => name in FAULTS)
  const failuresAt = (name: string | undefined) =>
    customers.failures.filter(
      (one) => faults.findLast((at) => at.from <= one.until && one.from <= at.until)?.name === name,
    )
  for (const name of Object.keys(FAULTS)) stage.measure(`${name}FailedRequests`, failuresAt(name).length)
  stage.measure('events', spans.length)
  stage.measure('requests', customers.requests)
  stage.measure('longestRequestMs', customers.longestMs)
  stage.measure('orders', customers.purchases.length)
  expect.soft(failuresAt(undefined)).toEqual([])
}

/** Whatever happens, no backup may be late by the rule of the alert. */
function watchBackups(stage: Stage, s3: S3Server, { journal }: Platform): void {
  let newest = { name: '', seenAt: performance.now() }
  const timer = setInterval(() => {
    const name = s3.names('shop').at(-1) ?? ''
    if (name <= newest.name) return
    journal.note(`S3 has ${name}`)
    stage.measure('longestBackupGapMs', performance.now() - newest.seenAt, 2 * BACKUP_EVERY_MS + 60_000)
    newest = { name, seenAt: performance.now() }
  }, 1000)
  stage.afterwards(() => clearInterval(timer))
}

/** Sells until a backup has orders that are under way. Returns the time up to which that backup has all writes. */
async function sellBeyondBackup({ customers, observer }: World): Promise<number> {
  const next = customers.purchases.length
  let savedUntil = Number.NEGATIVE_INFINITY
  await customers.during(CUSTOMERS, () =>
    until(async () => {
      await sleep(500)
      const name = (await observer.cluster.status()).backup?.last?.name ?? ''
      savedUntil = Date.parse(name.replace(/.*-(\d{4})(..)(..T..)(..)(..Z)-.*/, '$1-$2-$3:$4:$5'))
      // A node with a wrong clock may have named an earlier backup.
      return savedUntil < Date.now() && savedUntil > (customers.purchases[next]?.acknowledgedAt ?? Infinity)
    }),
  )
  return savedUntil
}

test(
  'the shop loses and doubles no order without an operator, and returns from S3 after the loss of all disks',
  { timeout: DURATION_MS + 1_800_000 },
  staged(async (stage) => {
    if (!HAS_S3 || !canMount()) throw new Error(`this campaign needs ${NEEDS}`)
    const s3 = await startS3()
    stage.afterwards(() => s3.close())
    const TROUPE_BACKUP = `${s3.address('shop')}&every=${BACKUP_EVERY_MS / 1000}s&maxBackups=3&restore=automatic`
    const platform = await Platform.on(stage, { ...SETTINGS, ...s3.environment, TROUPE_BACKUP })
    const random = new SeededRandom(Number(optionOf('seed') ?? 1))
    const customers = new Customers(platform, random.fork())
    const world = { platform, customers, random, observer: await launch(stage, platform) }
    await fillShelves(world.observer)
    watchBackups(stage, s3, platform)

    const spans: Span[] = []
    await customers.during(CUSTOMERS, () => play(world, spans))
    checkRequests(stage, customers, spans)
    platform.journal.announce('audit')
    await audit(world.observer, customers.purchases)
    auditPayments(platform.history, customers.purchases)

    const savedUntil = await sellBeyondBackup(world)
    await world.observer.close()
    platform.journal.announce(`all disks are lost; the last backup is of ${new Date(savedUntil).toISOString()}`)
    await platform.destroy()
    const restored = await launch(stage, platform)
    const later = new Customers(platform, random.fork())
    await later.during(CUSTOMERS, () => until(() => later.purchases.length > 0))
    expect.soft(later.failures).toEqual([])
    // No order of the restored shop may be missing.
    const ledger = [...customers.purchases, ...later.purchases.map((one) => ({ ...one, acknowledgedAt: savedUntil }))]
    stage.measure('ordersAfterBackup', await audit(restored, ledger, savedUntil))
  }),
)
