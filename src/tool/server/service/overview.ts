/** Describes the cluster and its problems, even while its shards do not answer. */

import { findNameProblems, type NameProblem } from '../../../api/data/map/namesakes.ts'
import type { Health } from '../../../api/runtime/health.ts'
import type { NodeReport } from '../../../api/runtime/nodes.ts'
import type { Troupe } from '../../../api/runtime/troupe.ts'
import { defined } from '../../../base/argument.ts'
import type { Clock, Millis, WallMillis } from '../../../base/time.ts'
import type { CallOptions, NamedQueueStats } from '../../../contract/contract.ts'
import type { EngineProfile } from '../../../contract/convention/profile.ts'
import type { MovePlan } from '../../../contract/model/moves.ts'
import type { LogEvent } from '../../../telemetry/log/event.ts'
import { recentLimits } from '../../../telemetry/log/limits.ts'
import { diagnose } from '../diagnosis/diagnosis.ts'
import { diagnoseEngine } from '../diagnosis/engine.ts'
import type { Found } from '../diagnosis/problems.ts'
import { findRunProblems } from '../diagnosis/workflows.ts'
import type { ClusterAnswer, Problem } from '../schema/answer/cluster.ts'

/** How often the server asks the nodes about themselves, and counts their queues. */
const REFRESH_MS: Millis = 3_000
const TIMEOUT_MS: Millis = 2_000
/** How old an answer of the nodes may be. Somebody who asks more rarely waits for a new one. */
const OLDEST_MS: Millis = 6_000
/**
 * How old a reported event may be to count as a present problem: a handler that blocks the event loop is reported every
 * 10 s.
 */
const RECENT_MS: Millis = 12_000

export class Overview {
  readonly #troupe: Troupe
  readonly #clock: Clock
  readonly #engine: EngineProfile | undefined
  readonly #health: Latest<Health>
  /** When each present problem was first seen. */
  #since: ReadonlyMap<string, WallMillis> = new Map()
  readonly #reports: Latest<readonly NodeReport[]>
  readonly #queues: Latest<readonly NamedQueueStats[]>
  readonly #events: Latest<readonly LogEvent[]>
  readonly #moves: Latest<MovePlan>
  readonly #names: Latest<readonly NameProblem[]>
  readonly #runs: Latest<readonly Found[]>

  constructor(troupe: Troupe, clock: Clock, engine?: EngineProfile) {
    this.#troupe = troupe
    this.#engine = engine
    this.#clock = clock
    const options = { timeout: TIMEOUT_MS }
    this.#health = new Latest(clock, () => troupe.health(options))
    this.#reports = new Latest(clock, () => troupe.cluster.nodes(options))
    this.#queues = new Latest(clock, () => troupe.cluster.queueStats(options))
    this.#moves = new Latest(clock, () => troupe.cluster.moves(options))
    this.#names = new Latest(clock, () => findNameProblems(troupe, options))
    this.#runs = new Latest(clock, () => findRunProblems(troupe.workflows, options))
    this.#events = new Latest(clock, async () => (await troupe.cluster.events({ level: 'warn', ...options })).events)
  }

  async describe(options: CallOptions): Promise<ClusterAnswer> {
    if (this.#engine?.lacks.includes('nodes') === true) return this.#describeEngine(this.#engine)
    const [status, reports = [], queues, logged = [], moves, names, runs] = await Promise.all([
      this.#troupe.cluster.status(options),
      this.#reports.recent(),
      this.#queues.recent(),
      this.#events.recent(),
      this.#moves.recent(),
      this.#names.recent(),
      this.#runs.recent(),
    ])
    const facts = new Map(reports.map((report) => [report.node, report.facts]))
    const { cluster, answeredBy = '', level, members, groups, accepts, backup } = status
    const since = this.#clock.wallTime() - RECENT_MS
    const events = logged.filter(({ time }) => time > since)
    return {
      cluster,
      now: this.#clock.wallTime(),
      answeredBy,
      level,
      nodes: members.map((member) => {
        const known = facts.get(member.node)
        return known === undefined ? member : { ...member, facts: known }
      }),
      groups,
      ...defined({ accepts, backup, moves, engine: this.#engine }),
      problems: this.#dated(
        diagnose({
          status,
          // The reports are older than the status, so a node without facts may have been down then.
          nodes: reports.filter((report) => report.facts !== undefined),
          reachable: new Set(),
          queues,
          locks: undefined,
          events,
          limits: recentLimits(logged, this.#clock.wallTime()),
          moves,
          names,
          runs,
        }),
      ),
      silent: members.flatMap(({ node }) => (facts.get(node) === undefined ? [node] : [])),
    }
  }

  async #describeEngine(engine: EngineProfile): Promise<ClusterAnswer> {
    const [health, queues, names, runs] = await Promise.all([
      this.#health.recent(),
      this.#queues.recent(),
      this.#names.recent(),
      this.#runs.recent(),
    ])
    const problems = this.#dated(diagnoseEngine(health, { queues, locks: undefined, names, runs }))
    const none = { answeredBy: '', level: undefined, nodes: [], groups: [], silent: [] }
    return { ...none, cluster: engine.name, engine, now: this.#clock.wallTime(), problems }
  }

  #dated(found: readonly Found[]): readonly Problem[] {
    const now = this.#clock.wallTime()
    const problems = found.map((problem) => ({ ...problem, since: this.#since.get(keyOf(problem)) ?? now }))
    this.#since = new Map(problems.map((problem) => [keyOf(problem), problem.since]))
    return problems
  }
}

/**
 * Keeps a value that costs something to read. The value is read again only while somebody asks for it, and never twice
 * at once.
 */
class Latest<Value> {
  readonly #clock: Clock
  readonly #read: () => Promise<Value>
  #known: Value | undefined
  #readAt: Millis = Number.NEGATIVE_INFINITY
  #knownAt: Millis = Number.NEGATIVE_INFINITY
  #reading: Promise<unknown> | undefined

  constructor(clock: Clock, read: () => Promise<Value>) {
    this.#clock = clock
    this.#read = read
  }

  /**
   * Returns the last value. Waits only if it is too old, because the shards may have lost their quorum. Undefined if
   * the last attempt to read has failed.
   */
  async recent(): Promise<Value | undefined> {
    if (this.#reading === undefined && this.#clock.now() - this.#readAt >= REFRESH_MS) {
      this.#readAt = this.#clock.now()
      this.#reading = this.#read()
        .catch(() => undefined)
        .then((value) => {
          this.#known = value
          this.#knownAt = this.#clock.now()
          this.#reading = undefined
        })
    }
    if (this.#clock.now() - this.#knownAt > OLDEST_MS) await this.#reading
    return this.#known
  }
}

function keyOf({ code, message }: Pick<Problem, 'code' | 'message'>): string {
  // Leave out the figures of a problem, which change while the problem lasts.
  return `${code} ${message.replaceAll(/(?:at least )?[\d.]+ (?:\w+ (?:run|start)s?|ms|s|%|times)/g, '')}`
}
