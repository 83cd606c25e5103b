/**
 * The lease by which one cluster owns a target. Each cluster has its own record there, so no write needs a condition.
 * See docs/decisions/0097-backups-are-a-numbered-history.md.
 */

import { TroupeError } from '../../base/error.ts'
import type { Millis, TimePorts } from '../../base/time.ts'
import { atDeadline } from '../../call/deadlines.ts'
import { orAborted, pause, repeat } from '../../call/pause.ts'
import { hasReturned, type Listing, listingOf, ownerFileOf } from './history.ts'
import type { Archive } from './ports.ts'

export const RENEW_MS: Millis = 3000
/** An owner is dead if its record stays the same for this long. The loss of the renewing node costs two renewals. */
export const LEASE_MS: Millis = 12_000
const REQUEST_MS: Millis = 4000
export const WATCH_MS: Millis = 1000
const RETRY_DELAY_MS: Millis = 100
/** The term of a former owner. Its record claims nothing, and only shows that the cluster has returned. */
const FORMER = 0

interface OwnerRecord {
  readonly cluster: number
  /** A later owner has a higher term. */
  readonly term: number
  readonly text: string
}

interface Survey extends Listing {
  /** The records that claim the target. The first one is the owner's. */
  readonly claims: readonly OwnerRecord[]
  readonly begunAt: Millis
}

export interface ClaimOptions {
  readonly signal: AbortSignal
  /** Throws if the cluster must stay out of a target with these files. */
  readonly admit?: (listing: Listing) => void
  /** Called while the record of another cluster is watched. It may throw to end the wait. */
  readonly onWait?: (owner: number) => void
}

/** Says that a target is not this cluster's. */
export class OtherOwner extends TroupeError {
  constructor(target: string, owner: number) {
    super(
      'WRONG_CLUSTER',
      `another cluster owns ${target}, and renews ${ownerFileOf(owner)} there. So this cluster restores, writes and deletes no backup: stop the wrong cluster, or give this one its own target. To start from a copy of the data, as for staging, set \`restore=copy\``,
    )
  }
}

export class Ownership {
  readonly #time: TimePorts
  readonly #archive: Archive
  /** The record of this cluster, as this node has last read or written it. */
  #own: string | undefined
  /** The claims of other clusters, and since when this node has seen them unchanged. */
  #watched = { texts: '', since: 0 }
  #writing: Promise<unknown> = Promise.resolve()

  constructor(time: TimePorts, archive: Archive) {
    this.#time = time
    this.#archive = archive
  }

  /** Renews the record, unless another node has done so since the last call. Resolves with whether the cluster is the owner. */
  async renew(cluster: number, signal: AbortSignal): Promise<boolean> {
    const { clock } = this.#time
    const [known, begunAt] = [this.#own, clock.now()]
    this.#own = undefined
    const text = known && (await this.#inTime(this.#archive.readNote(ownerFileOf(cluster))).catch(() => undefined))
    if (text && termIn(text) !== FORMER) {
      this.#own = text === known ? await this.#write(cluster, termIn(text), signal) : text
      // A late write may have brought back a record that a successor had deleted.
      if (clock.now() - begunAt < RENEW_MS) return true
    }
    const [first] = (await this.#survey()).claims
    this.#own = first?.cluster === cluster ? await this.#write(cluster, first.term, signal) : undefined
    return this.#own !== undefined
  }

  /** Renews the record until the returned function is called. */
  keep(cluster: number): () => void {
    return repeat(this.#time, 0, async (ended) => {
      await this.renew(cluster, ended).catch(() => {})
      return RENEW_MS
    })
  }

  /** Lists the target. Rejects unless the cluster owns it. */
  async confirm(cluster: number): Promise<Listing> {
    const survey = await this.#survey()
    const [first] = survey.claims
    if (first?.cluster === cluster) return survey
    if (first !== undefined) throw new OtherOwner(this.#archive.target, first.cluster)
    const message = `${ownerFileOf(cluster)} is missing in ${this.#archive.target}: check that no other program deletes from it`
    throw new TroupeError('LEASE_LOST', message)
  }

  /** Makes the cluster the owner, and lists the target. Rejects with {@link OtherOwner} if another owner lives. */
  async claim(cluster: number, options: ClaimOptions): Promise<Listing> {
    const { signal } = options
    const found = await this.#survey()
    const owner = found.claims[0]?.cluster
    if (owner !== undefined && owner !== cluster) await this.#giveWay(cluster, found, signal)
    const free = await this.#watch(cluster, found, options)
    if (free.claims[0]?.cluster === cluster) return free
    for (const dead of free.claims) if (dead.cluster !== cluster) await this.#retire(dead.cluster, free, signal)
    // The numbers of the backups keep the terms growing after a release.
    await this.#write(cluster, Math.max(free.claims[0]?.term ?? 0, free.history[0]?.number ?? 0) + 1, signal)
    // Of two clusters that claim at the same time, at least one sees the other here.
    const claimed = await this.#survey()
    const rival = claimed.claims.find((claim) => claim.cluster !== cluster)
    if (rival === undefined) return claimed
    await this.#giveWay(cluster, claimed, signal)
    throw new OtherOwner(this.#archive.target, rival.cluster)
  }

  /** Waits like `claim`, but changes nothing. */
  async vacancy(cluster: number, options: ClaimOptions): Promise<Listing> {
    return this.#watch(cluster, await this.#survey(), options)
  }

  /** Ends the claim of a cluster that stops, so that its successor need not wait. */
  async release(cluster: number): Promise<void> {
    await this.#writing
    this.#own = undefined
    const survey = await this.#survey()
    if (survey.claims.some((claim) => claim.cluster === cluster)) await this.#retire(cluster, survey)
  }

  /** Resolves when no other cluster owns the target. Only this node's monotonic clock measures the lease. */
  async #watch(cluster: number, first: Survey, { signal, admit, onWait }: ClaimOptions): Promise<Survey> {
    const owner = first.claims[0]?.cluster
    const textsOf = ({ claims }: Survey): string =>
      claims.flatMap((claim) => (claim.cluster === cluster ? [] : `${claim.cluster} ${claim.text}`)).join()
    const texts = textsOf(first)
    if (texts !== this.#watched.texts) this.#watched = { texts, since: this.#time.clock.now() }
    const { since } = this.#watched
    for (let survey = first; ; survey = await this.#survey()) {
      admit?.(survey)
      const present = survey.claims[0]?.cluster
      if (present === undefined || present === cluster) return survey
      if (present !== owner || textsOf(survey) !== texts) throw new OtherOwner(this.#archive.target, present)
      if (survey.begunAt - since >= LEASE_MS) return survey
      onWait?.(present)
      await pause(this.#time, WATCH_MS, signal)
    }
  }

  /** A cluster with backups in the target leaves a record, which keeps the owner from deleting them. */
  async #giveWay(cluster: number, { history, owners, claims }: Survey, signal: AbortSignal): Promise<void> {
    const hasClaim = claims.some((claim) => claim.cluster === cluster)
    if (!history.some((backup) => backup.cluster === cluster)) {
      if (hasClaim) await this.#archive.remove(ownerFileOf(cluster))
    } else if (hasClaim || !owners.includes(cluster)) await this.#write(cluster, FORMER, signal)
  }

  /** Ends a claim, but keeps the evidence that two clusters have continued one history. */
  async #retire(cluster: number, { history }: Listing, signal?: AbortSignal): Promise<void> {
    signal?.throwIfAborted()
    if (hasReturned(cluster, history)) await this.#write(cluster, FORMER, signal)
    else await this.#archive.remove(ownerFileOf(cluster))
  }

  async #write(cluster: number, term: number, signal: AbortSignal | undefined): Promise<string> {
    const { clock } = this.#time
    // The times only make each text a new one.
    const text = `term ${term}, renewed at ${Math.round(clock.wallTime())} (${Math.round(clock.now())})`
    const written = twice(this.#time, () => {
      signal?.throwIfAborted()
      return this.#inTime(this.#archive.writeNote(ownerFileOf(cluster), text))
    })
    this.#writing = Promise.allSettled([this.#writing, written]).then(() => {})
    await written
    return text
  }

  async #survey(): Promise<Survey> {
    const survey = await this.#look()
    // The answers are out of date if this process was paused while it waited for them.
    return this.#time.clock.now() - survey.begunAt < RENEW_MS ? survey : this.#look()
  }

  #look(): Promise<Survey> {
    return twice(this.#time, async () => {
      const begunAt = this.#time.clock.now()
      const listing = await listingOf(this.#archive)
      const read = async (cluster: number): Promise<OwnerRecord> => {
        const text = await this.#archive.readNote(ownerFileOf(cluster))
        return { cluster, text, term: termIn(text) }
      }
      const claims = (await Promise.all(listing.owners.map(read))).filter(({ term }) => term !== FORMER)
      claims.sort((one, other) => other.term - one.term || other.cluster - one.cluster)
      return { ...listing, claims, begunAt }
    })
  }

  /** The archive repeats a request for minutes. One that hangs must not outlast the lease. */
  async #inTime<Answer>(request: Promise<Answer>): Promise<Answer> {
    const { clock } = this.#time
    const late = new AbortController()
    const message = `${this.#archive.target} has not answered within ${REQUEST_MS / 1000} s: check its server and the network`
    const timer = atDeadline(this.#time, clock.now() + REQUEST_MS, () =>
      late.abort(new TroupeError('TIMEOUT', message)),
    )
    request.catch(() => {})
    return orAborted(request, late.signal).finally(() => timer.cancel())
  }
}

/** A request can fail because another node replaces or deletes the same file at that moment. */
export function twice<Answer>(time: TimePorts, request: () => Promise<Answer>): Promise<Answer> {
  return request().catch(() => pause(time, RETRY_DELAY_MS).then(request))
}

/** A damaged record still claims the target, with the lowest term. */
function termIn(text: string): number {
  return Number(/^term (\d{1,15}),/.exec(text)?.[1] ?? 1)
}
