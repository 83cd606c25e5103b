/**
 * Gives this node its score: how long a write would take if it led. A node whose score is clearly and lastingly worse
 * than that of a voter is *slow*. Each node judges only itself and tells the others, so all agree (decision 120).
 */

import { type Transitions, transition } from '../../../../../base/assert.ts'
import type { NodeId } from '../../../../../base/identity.ts'
import type { Millis } from '../../../../../base/time.ts'
import { isSlowItself, NO_SCORE, type Score, STANDING, type ToldScore } from '../../../wire/score.ts'
import type { Groups } from '../../group/groups.ts'
import type { NodeContext, NodePart } from '../shared/context.ts'
import { CalmTime } from './calm-time.ts'
import { Durations, WINDOW_MS } from './delay.ts'
import type { NodeLiveness } from './liveness.ts'
import type { Readiness } from './readiness.ts'

/** A time is clearly worse than another if it exceeds twice that time by this much. */
const MARGIN_MS: Millis = 20
/** How long a score is clearly worse before the node is slow. One stall leaves the measurements before that. */
const LASTING_MS: Millis = WINDOW_MS + 1000
/** The shortest time between two judgements, and the most that one of them counts. */
const [SHORTEST_STEP_MS, LONGEST_STEP_MS] = [450, 1500]

/** Three unknown times are infinite, also on the wire: of a disk without work, a broken link, and a node that cannot lead. */
const [IDLE_DISK, NO_LINK, UNSCORED] = [Infinity, Infinity, Infinity]

/** The health of this node, which peers read as its standing. A node that `wasSlow` gets no leadership back for a calm time. */
type Health = 'good' | 'slow' | 'wasSlow'
const NEXT: Transitions<Health> = { good: ['slow'], slow: ['wasSlow'], wasSlow: ['good', 'slow'] }

/** How the time since the last judgement counts. A node is `blind` if its bad link hides all rivals: it keeps its evidence. */
const EVIDENCE = { worse: 1, blind: 0, fine: -1 } as const

interface ScoreParts {
  readonly liveness: NodeLiveness
  readonly readiness: Readiness
  readonly groups: Groups
}

interface Peer extends ToldScore {
  readonly node: NodeId
}

export class Scores implements NodePart {
  readonly #context: NodeContext
  readonly #parts: ScoreParts
  readonly #syncs = new Durations()
  #judgedAt: Millis
  /** How much longer the score has been clearly worse than not, up to `LASTING_MS`. */
  #pressureMs: Millis = 0
  #health: Health = 'good'
  readonly #calm = new CalmTime()

  constructor(context: NodeContext, parts: ScoreParts) {
    this.#context = context
    this.#parts = parts
    this.#judgedAt = context.ports.clock.now()
    parts.liveness.score = { ...NO_SCORE, standing: this.#standing }
  }

  /** Returns the score of this node, or the one that a connected peer has told. */
  of(node: NodeId): Score {
    const { liveness } = this.#parts
    return node === this.#context.ports.self ? liveness.score : (liveness.scoreOf(node) ?? NO_SCORE)
  }

  /** Returns how well a node suits as a leader. */
  standingOf(node: NodeId): number {
    return this.of(node).standing
  }

  /** Whether this node is slow again soon after it was slow before. Then its own leadership may be the cause. */
  get hasRelapsed(): boolean {
    return this.#calm.relapses > 0
  }

  review(): boolean {
    const { host, ports } = this.#context
    const { liveness, groups } = this.#parts
    const now = ports.clock.now()
    const elapsedMs = now - this.#judgedAt
    if (elapsedMs < SHORTEST_STEP_MS) return false
    this.#judgedAt = now
    for (const ms of host.takeSyncs()) this.#syncs.add(ms, now)
    const { voters } = groups
    const peers = groups.members.flatMap((node): Peer[] => {
      const told = liveness.scoreOf(node)
      // A starved node finds its own links fast, because it measures only while it runs.
      const linkMs = Math.max(told?.linkMs ?? NO_LINK, liveness.roundTrip(node))
      return told === undefined || linkMs === NO_LINK ? [] : [{ ...told, node, linkMs }]
    })
    const rivals = peers.filter(({ node }) => voters.includes(node))
    const syncMs = this.#syncs.typical(now) ?? IDLE_DISK
    // A link that flaps is often too broken to be measured. Its node compares itself with the last scores that it has heard.
    const outageMs = liveness.outages.flappingMs(now)
    const score =
      outageMs === undefined
        ? this.#measure(peers, rivals, syncMs)
        : { syncMs, commitMs: outageMs, ms: outageMs, farPeer: undefined }
    const others = outageMs === undefined ? rivals : voters.flatMap((node) => liveness.scoreOf(node) ?? [])
    const bestMs = Math.min(UNSCORED, ...others.map(({ ms }) => ms))
    const isWorse = score.ms !== UNSCORED && isClearlyWorse(score.ms, bestMs)
    // A node that hears nobody may have a single outage.
    const hasBadLink = outageMs !== undefined || (!this.#isSlow && voters.some((node) => liveness.hasAnswered(node)))
    const verdict = isWorse ? 'worse' : hasBadLink && bestMs === UNSCORED ? 'blind' : 'fine'
    this.#judge(EVIDENCE[verdict] * Math.min(elapsedMs, LONGEST_STEP_MS), now, { scoreMs: score.ms, bestMs })
    // A node that is slow keeps the last score that says why.
    const shown = this.#isSlow && !isWorse ? liveness.score : score
    const isNamed = this.#isSlow || peers.some((peer) => peer.node === shown.farPeer && this.#isLate(peer))
    const farPeer = isNamed ? shown.farPeer : undefined
    liveness.score = { ...shown, farPeer, syncMs: score.syncMs, standing: this.#standing }
    groups.ranking.slow = peers.filter(isSlowItself).map(({ node }) => node)
    ports.meters?.scored(score.ms, this.#isSlow)
    return false
  }

  #measure(peers: readonly Peer[], rivals: readonly Peer[], syncMs: Millis): Omit<Score, 'standing'> {
    const { groups, readiness, liveness } = this.#parts
    const needed = Math.max(1, Math.floor(groups.voters.length / 2))
    // An idle disk counts like the fastest one that works. Otherwise all nodes with work would seem slow.
    const fastestMs = Math.min(syncMs, ...rivals.map((peer) => peer.syncMs))
    const assumed = (ms: Millis): Millis => [ms, fastestMs].find((known) => known !== IDLE_DISK) ?? 0
    const answers = rivals.map((peer) => peer.linkMs + assumed(peer.syncMs)).sort((one, other) => one - other)
    const storedMs = readiness.isReady() ? Math.max(assumed(syncMs), answers[needed - 1] ?? UNSCORED) : UNSCORED
    const commitMs = liveness.starvation.waitMs(this.#judgedAt) + storedMs
    const soonestMs = Math.min(commitMs, ...rivals.map((peer) => peer.commitMs))
    const healthy = peers
      .filter((peer) => !isSlowItself(peer) && !isClearlyWorse(peer.commitMs, soonestMs))
      .sort((one, other) => other.linkMs - one.linkMs)
    // A jammed node cannot tell that it is slow. So the word of another peer counts.
    const farthest = healthy.find((peer) => !this.#isLate(peer) || !peers.some(({ farPeer }) => farPeer === peer.node))
    const farPeer = isClearlyWorse(commitMs, soonestMs) ? undefined : healthy[0]?.node
    return { syncMs, commitMs, ms: commitMs + (farthest?.linkMs ?? 0), farPeer }
  }

  #isLate({ linkMs }: Peer): boolean {
    return linkMs > this.#context.settings.timing.electionTimeoutMs
  }

  #judge(stepMs: Millis, now: Millis, figures: { readonly scoreMs: Millis; readonly bestMs: Millis }): void {
    const { observe } = this.#context.ports
    this.#pressureMs = Math.max(0, Math.min(LASTING_MS, this.#pressureMs + stepMs))
    if (!this.#isSlow && this.#pressureMs === LASTING_MS) {
      this.#enter('slow')
      this.#calm.begin(now)
      observe({ type: 'slow', ...figures })
    } else if (this.#isSlow && this.#pressureMs === 0) {
      this.#enter('wasSlow')
      observe({ type: 'fast-again' })
    }
    if (this.#isSlow) this.#calm.extend(now)
    else if (this.#health === 'wasSlow' && !this.#calm.lasts(now)) this.#enter('good')
  }

  #enter(health: Health): void {
    this.#health = transition(NEXT, this.#health, health, 'a node')
  }

  get #isSlow(): boolean {
    return this.#health === 'slow'
  }

  get #standing(): number {
    const { zone, leaderZone = zone } = this.#context.settings
    return STANDING[this.#health === 'good' && zone !== leaderZone ? 'outsideZone' : this.#health]
  }
}

function isClearlyWorse(ms: Millis, otherMs: Millis): boolean {
  return ms > 2 * otherMs + MARGIN_MS
}
