/**
 * Recovers a running cluster from the loss of members: see docs/decisions/0098-recovery-keeps-the-best-copy-of-each-shard.md.
 * Each phase begins with a survey of all nodes, so a second run continues an interrupted one.
 */

import { isTroupeError, TroupeError } from '../../../../base/error.ts'
import type { KeyInterval } from '../../../../base/key/key-interval.ts'
import type { Millis, TimePorts } from '../../../../base/time.ts'
import { pause } from '../../../../call/pause.ts'
import type { Nodes } from '../../../../contract/contract.ts'
import type { Ticket } from '../../../format/command/intent.ts'
import { LOWEST_LEVEL } from '../../../format/command/level.ts'
import { allRanges } from '../../../format/sharding/ranges.ts'
import type { LogPosition } from '../../protocol/core.ts'
import { LOST_DIRECTORY } from '../../wire/member.ts'
import type { RecoveryRecord } from '../group/meta.ts'
import { type Audit, audit } from './audit.ts'
import type { Cut } from './cut.ts'
import { lostKeysOf } from './intervals.ts'
import { type GroupSituation, type Situation, situationOf } from './situation.ts'
import type { Page, RecoveryStep, Survey, TakeOver } from './step.ts'

export interface RecoveryPorts extends TimePorts {
  readonly nodes: Pick<Nodes, 'ask'>
  /** Default: no limit. */
  readonly timeout?: Millis | undefined
  /** Gets a description of what the recovery waits for. */
  waiting(reason: string): void
}

/** The best copy of a shard that has lost its majority. */
export interface BestCopy extends LogPosition {
  readonly shard: number | 'meta'
  readonly node: string
  /** A `'partial'` copy has only early writes. */
  readonly copy: 'whole' | 'partial' | 'none'
}

export interface ClusterPlan extends Pick<Audit, 'transactions' | 'unchecked'> {
  /** The members that do not answer. */
  readonly without: readonly string[]
  readonly shards: readonly BestCopy[]
  /** The keys of range-sharded maps that may be lost, however old they are. */
  readonly lostKeys: readonly KeyInterval[]
  /** Whether most nodes that store Paxos registers are lost. */
  readonly mayLoseRegisters: boolean
}

export interface ClusterOrder extends Pick<RecoveryRecord, 'user' | 'host'> {
  readonly without: readonly string[]
}

const POLL_MS: Millis = 200
/** How long a node may take for a step, and for reading the copy of a group. */
const [STEP_MS, EXAMINE_MS] = [10_000, 3_600_000]
/** A range shard that differs from the shard map for so long is not just between two steps of a move. */
const MISFIT_MS: Millis = 3000

export class ClusterRecovery {
  readonly #ports: RecoveryPorts
  readonly #deadline: Millis

  constructor(ports: RecoveryPorts) {
    this.#ports = ports
    this.#deadline = ports.clock.now() + (ports.timeout ?? Number.POSITIVE_INFINITY)
  }

  /** Says what a recovery would keep and lose, and changes nothing. */
  async plan(): Promise<ClusterPlan> {
    const situation = await this.#survey()
    return planOf(situation, await this.#audit(situation))
  }

  /** Yields the plan before any shard goes on, because its findings cannot be made again afterwards. */
  async *run({ without: named, user, host }: ClusterOrder): AsyncGenerator<ClusterPlan> {
    const before = await this.#survey()
    checkLoss(before, named)
    const without = before.lost
    await this.#exclude(without)
    const { meta } = await this.#survey()
    await this.#recoverMeta({ user, host, at: Math.floor(this.#ports.clock.wallTime()) })
    for (;;) {
      const situation = await this.#until(
        'the other shards to elect their leaders: if this lasts, see `troupe doctor`',
        ({ groups, surveys, newest }) => {
          return (
            groups.every(({ state }) => state !== 'electing') && surveys.every(({ epoch }) => epoch === newest.epoch)
          )
        },
      )
      await this.#giveUpTickets(situation)
      const found = await this.#audit(situation)
      yield { ...planOf({ ...situation, meta }, found), without, mayLoseRegisters: mayLoseRegisters(before) }
      if (await this.#resume(situation, found)) break
    }
    await this.#assignRanges()
    await this.#until(describeCopying, ({ lost, surveys }) => {
      return (
        lost.length === 0 && !surveys.some(({ acceptors, list }) => isMostOf(acceptors, (node) => !has(list, node)))
      )
    })
    // A move may have ended meanwhile.
    await this.#assignRanges()
  }

  /** One node makes the new list of members. The others get it with its introduction, so that all have the same. */
  async #exclude(nodes: readonly string[]): Promise<void> {
    await this.#until(
      'all nodes to refuse the lost ones',
      async ({ surveys, meta }) => {
        const version = Math.max(...surveys.map(({ list }) => list.version))
        if (surveys.some(({ list }) => list.version < version)) return false
        const isListed = surveys.every(({ list }) => nodes.every((node) => isGivenUp(list, node)))
        const asked = isListed ? surveys.map(({ node }) => node) : [meta.node]
        const answers = await Promise.all(asked.map((node) => this.#take(node, { type: 'exclude', nodes, version })))
        return isListed && answers.every(Boolean)
      },
      nodes,
    )
  }

  async #recoverMeta(operator: Pick<RecoveryRecord, 'at' | 'user' | 'host'>): Promise<void> {
    let record: RecoveryRecord | undefined
    await this.#until('the nodes to agree on their members', async (situation) => {
      const { meta, groups, newest } = situation
      const lastIndexes = Object.fromEntries(
        [meta, ...groups].filter(isStuck).map((one) => [one.group, one.last.index]),
      )
      record ??= { ...operator, members: newest.list.members.map(({ node }) => node), lastIndexes }
      if (isStuck(meta)) await this.#takeOver(situation, meta, { missed: [], tickets: [] })
      return meta.state === 'serving' && this.#take(meta.node, { type: 'record', record })
    })
  }

  /** A client may still have a ticket whose intent is lost. No home may commit it after the audit. */
  async #giveUpTickets(situation: Situation): Promise<void> {
    const tickets = ticketsOf(situation, situation.groups.filter(isStuck), [])
    const homes = situation.groups.filter((one) => tickets.length > 0 && !isStuck(one) && !isRanged(situation, one))
    const open = new Set(homes.flatMap(({ shards }) => shards))
    await this.#until('the other shards to end their open transactions', async ({ groups }) => {
      for (const { group, shards, node } of groups) {
        for (const shard of shards.filter((one) => open.has(one)))
          if (await this.#take(node, { type: 'give-up', group, shard, tickets })) open.delete(shard)
      }
      return open.size === 0
    })
  }

  #audit({ groups }: Situation): Promise<Audit> {
    const ids = (some: readonly GroupSituation[]) => some.map(({ group }) => group)
    return audit(ids(groups), ids(groups.filter(isStuck)), async (group, inquiry) => {
      for (;;) {
        const { node = '', shards = [] } = (await this.#survey()).groups.find((one) => one.group === group) ?? {}
        const reason = `${node} to check the transactions of shard ${shards.join(', ')}`
        this.#ports.waiting(reason)
        const answer = await this.#read(node, { type: 'examine', group, inquiry })
        if (answer) return answer
        await this.#pause(reason)
      }
    })
  }

  /** Lets the stuck groups go on. Returns false if the best copy of one is not the one that the audit has read. */
  async #resume(audited: Situation, found: Audit): Promise<boolean> {
    const known = new Set(audited.groups.filter(isStuck).map(copyName))
    const { groups: last } = await this.#until('all shards to load their data', async ({ groups }) => {
      if (groups.some((one) => isStuck(one) && !known.has(copyName(one)))) return true
      for (const stuck of groups.filter(isStuck)) {
        const missed = found.missed.filter(({ target }) => stuck.shards.includes(target))
        const tickets = isRanged(audited, stuck) ? [] : ticketsOf(audited, audited.groups, found.cuts)
        await this.#takeOver(audited, stuck, { missed, tickets })
      }
      return groups.every(({ state }) => state === 'serving')
    })
    return !last.some(isStuck)
  }

  #takeOver(
    { term, now }: Situation,
    stuck: GroupSituation,
    first: Pick<TakeOver, 'missed' | 'tickets'>,
  ): Promise<boolean> {
    return this.#take(stuck.node, { type: 'take-over', group: stuck.group, last: stuck.last, term, now, ...first })
  }

  /** A range shard that has kept its majority may be ahead of a shard map, or of a partner in a move, that has not. */
  async #assignRanges(): Promise<void> {
    const since = new Map<string, Millis>()
    await this.#until('the range shards to follow the shard map', async ({ groups, newest: { epoch } }) => {
      const misfits = groups.filter(({ best }) => best?.fits === false)
      const now = this.#ports.clock.now()
      for (const { group, node } of misfits) {
        const first = since.get(`${group} ${epoch}`) ?? now
        since.set(`${group} ${epoch}`, first)
        if (now - first >= MISFIT_MS) await this.#take(node, { type: 'assign', group, epoch })
      }
      return misfits.length === 0
    })
  }

  /**
   * Surveys the nodes until `isDone` returns true. Waits while a remaining member is silent: it may have the best copies.
   *
   * @param lost the members that may be silent, besides those that were given up
   */
  async #until(
    awaited: string | ((situation: Situation) => string),
    isDone: (situation: Situation) => boolean | Promise<boolean>,
    lost: readonly string[] = [],
  ): Promise<Situation> {
    for (;;) {
      const situation = await this.#survey()
      const silent = situation.lost.filter((node) => !lost.includes(node) && !isGivenUp(situation.newest.list, node))
      if (silent.length > 0) await this.#pause(`${silent.join(', ')} to answer: start it, or name it in --without`)
      else if (await isDone(situation)) return situation
      else await this.#pause(typeof awaited === 'string' ? awaited : awaited(situation))
    }
  }

  #pause(reason: string): Promise<void> {
    if (this.#ports.clock.now() >= this.#deadline)
      throw new TroupeError('TIMEOUT', `the recovery still waits for ${reason}. The same command continues it`)
    this.#ports.waiting(reason)
    return pause(this.#ports, POLL_MS)
  }

  async #survey(): Promise<Situation> {
    const survey = (node: string) => this.#ask(node, { type: 'survey' }) as Promise<Survey | undefined>
    const first = await survey('').catch((error: unknown) => {
      throw isTroupeError(error, 'NO_QUORUM') ? noMember(error) : error
    })
    if (first === undefined || first.level < LOWEST_LEVEL) throw tooOld()
    const others = await Promise.all(first.peers.map(survey))
    // Of equal copies, each operator must choose the same one, or a group would get two leaders.
    const surveys = [first, ...others.filter((other) => other !== undefined)].sort((one, other) =>
      one.node < other.node ? -1 : 1,
    )
    const members = new Set(surveys.flatMap(({ list }) => list.members.map(({ node }) => node)))
    for (const { node } of surveys) members.delete(node)
    return situationOf(surveys, [...members].sort())
  }

  /** Joins the pages of an answer. Returns undefined if the node has none now. */
  async #read(node: string, first: RecoveryStep): Promise<unknown> {
    let text = ''
    for (let step = first; ;) {
      const page = (await this.#ask(node, step, EXAMINE_MS)) as Page | false | undefined
      if (!page) return undefined
      text += page.text
      if (page.isLast) return JSON.parse(text)
      step = { type: 'page', answer: page.answer, from: text.length }
    }
  }

  async #take(node: string, step: RecoveryStep): Promise<boolean> {
    return (await this.#ask(node, step)) === true
  }

  #ask(node: string, step: RecoveryStep, limit: Millis = STEP_MS): Promise<unknown> {
    const timeout = Math.min(limit, this.#ports.timeout ?? limit)
    return this.#ports.nodes.ask(node, { type: 'recover', step }, { timeout })
  }
}

function isStuck({ state }: GroupSituation): boolean {
  return state === 'stuck'
}

function copyName({ group, node, last }: GroupSituation): string {
  return `${group} ${node} ${last.term} ${last.index}`
}

function isRanged({ newest }: Situation, { group }: GroupSituation): boolean {
  return allRanges(newest.ranges).some((range) => range.group === group)
}

function has({ members }: Survey['list'], node: string): boolean {
  return members.some((member) => member.node === node)
}

function isGivenUp({ members }: Survey['list'], node: string): boolean {
  return members.every((member) => member.node !== node || member.directory === LOST_DIRECTORY)
}

/** Whether the nodes that are not chosen are no majority. */
function isMostOf(nodes: readonly string[], isChosen: (node: string) => boolean): boolean {
  return nodes.length > 0 && 2 * nodes.filter(isChosen).length >= nodes.length
}

function mayLoseRegisters({ surveys, lost }: Situation): boolean {
  return surveys.some(({ acceptors }) => isMostOf(acceptors, (node) => lost.includes(node)))
}

/** Returns the last ticket that each shard of these groups can have given out. A ticket is a time of its shard. */
function ticketsOf(situation: Situation, groups: readonly GroupSituation[], cuts: readonly Cut[]): readonly Ticket[] {
  return groups.flatMap((one) =>
    one.shards.map((shard, at) => {
      const calendar = one.best?.calendars[at] ?? { date: Math.floor(situation.now * 1000), lead: 0 }
      const { lead } = cuts.find((cut) => cut.shard === shard) ?? calendar
      return { shard, isRanged: isRanged(situation, one), number: calendar.date + lead }
    }),
  )
}

function planOf(situation: Situation, { cuts, transactions, unchecked }: Audit): ClusterPlan {
  const { meta, groups, lost, newest } = situation
  const shards = [meta, ...groups].filter(isStuck).flatMap((stuck): readonly BestCopy[] => {
    const { node, last, best } = stuck
    const copy = last.index === 0 ? 'none' : best?.state === 'whole' ? 'whole' : 'partial'
    return (stuck === meta ? ['meta' as const] : stuck.shards).map((shard) => ({ shard, node, copy, ...last }))
  })
  const lostKeys = lostKeysOf(newest.ranges, (shard) => {
    const { best } = groups.find((one) => one.shards.includes(shard)) ?? {}
    return best?.state === 'whole' ? (cuts.find((cut) => cut.shard === shard) ?? best).owned : []
  })
  return { without: lost, shards, lostKeys, mayLoseRegisters: mayLoseRegisters(situation), transactions, unchecked }
}

function describeCopying({ newest }: Situation): string {
  const remedy = newest.areMovesPaused ? ', which needs `troupe plan --resume`' : ''
  return `the nodes to replace the lost copies${remedy}; all shards serve meanwhile`
}

/** Throws unless the operator has named exactly the members that no node reaches. */
function checkLoss({ surveys, lost }: Situation, named: readonly string[]): void {
  // The nodes that an interrupted recovery has given up may have left since, and new ones may have their names.
  const without = named.filter((node) => lost.includes(node) || !surveys.some(({ givenUp }) => givenUp.includes(node)))
  const alive = without.find((name) => surveys.some(({ node, peers }) => [node, ...peers].some((one) => one === name)))
  if (alive !== undefined)
    throw new TroupeError('CONFLICT', `${alive} is up, so it is not lost: to remove it, run \`troupe leave ${alive}\``)
  if (named.length > 0 && [...new Set(without)].sort().join() === lost.join()) return
  if (lost.length === 0) throw new TroupeError('CONFLICT', 'all members answer, so there is nothing to recover')
  throw new TroupeError(
    'CONFLICT',
    `--without must name exactly the members that do not answer, ${lost.join(',')}, got ${named.join(',')}: first start each node that still has its disk`,
  )
}

function tooOld(): TroupeError {
  return new TroupeError(
    'UNSUPPORTED',
    `a recovery of running nodes needs a cluster of at least level ${LOWEST_LEVEL}: upgrade the nodes, or stop them and run \`troupe recover DIRECTORY\``,
  )
}

function noMember(cause: unknown): TroupeError {
  return new TroupeError(
    'NO_QUORUM',
    'only nodes that are no members answer: give --connect the address of a node that still has its data',
    { cause },
  )
}
