/** Takes the steps that `troupe recover` asks of this node, after other members are lost for good. */

import { badArgument, checkInteger, checkTime } from '../../../../../base/argument.ts'
import { TroupeError } from '../../../../../base/error.ts'
import { type GroupId, META_GROUP, type NodeId } from '../../../../../base/identity.ts'
import { randomId } from '../../../../../base/random.ts'
import { giveUpCommand } from '../../../../format/command/intent.ts'
import { allRanges, NO_RANGES } from '../../../../format/sharding/ranges.ts'
import { shardsByGroup } from '../../../../format/sharding/shard-map.ts'
import { NO_SHARD, REPLY } from '../../../../format/wire/request.ts'
import { ORIGIN } from '../../../protocol/core.ts'
import { LOST_DIRECTORY, lostOf } from '../../../wire/member.ts'
import type { Group } from '../../group/group.ts'
import type { Groups } from '../../group/groups.ts'
import {
  appliedAcceptors,
  appliedMembers,
  appliedRecovery,
  type RecoveryRecord,
  recoveryCommands,
} from '../../group/meta.ts'
import { isListed } from '../../member/list.ts'
import type { PaxosRegisters } from '../../paxos/registers.ts'
import { examine } from '../../recovery/audit.ts'
import { assignments, fitsRanges } from '../../recovery/intervals.ts'
import type { GroupCopy, Steps } from '../../recovery/replay.ts'
import { LATER, resumingEntries, TERMS_LATER } from '../../recovery/resumption.ts'
import type { Page, RecoveryStep, Survey, SurveyedReplica, TakeOver } from '../../recovery/step.ts'
import type { Transport } from '../contact/transport.ts'
import type { NodeContext } from '../shared/context.ts'
import type { Introductions } from './introductions.ts'
import type { StoredManifest } from './manifest.ts'

interface SurvivorParts {
  readonly manifest: StoredManifest
  readonly transport: Transport
  readonly groups: Groups
  readonly introductions: Introductions
  readonly leaderless: { readonly registers: PaxosRegisters }
}

type Step<Type> = Extract<RecoveryStep, { readonly type: Type }>
type Reply = (answer: unknown) => void

const PAGE_LENGTH = 16_384
/** Thrown if the log loses entries while a step reads it. */
const OVERTAKEN = new TroupeError('CONFLICT', 'the log has changed')

function later<Facts extends { readonly epoch: number }>(facts: Facts): Facts {
  return { ...facts, epoch: facts.epoch + LATER }
}

export class Survivor {
  readonly #context: NodeContext
  readonly #parts: SurvivorParts
  /** The last answer to an inquiry, until the tool has read it. */
  #unread: Omit<Page, 'isLast'> | undefined

  constructor(context: NodeContext, parts: SurvivorParts) {
    this.#context = context
    this.#parts = parts
  }

  /** Whether this node is a member. One that waits to join would report all members as lost. */
  get isMember(): boolean {
    return this.#parts.introductions.isFounded && isListed(this.#parts.groups.memberList, this.#context.settings)
  }

  /** Any client can send a step. A malformed one throws before it changes anything. */
  *take(step: RecoveryStep, reply: Reply): Steps<void> {
    const { groups } = this.#parts
    if (step.type === 'survey') reply(this.#survey())
    else if (step.type === 'examine') reply(yield* this.#examine(step))
    else if (step.type === 'page') reply(this.#page(step))
    else if (step.type === 'exclude') this.#exclude(step, reply)
    else if (step.type === 'record') this.#record(step.record, reply)
    else if (step.type === 'take-over') this.#takeOver(step, reply)
    else if (step.type === 'give-up') this.#commit(step, step.tickets.map(giveUpCommand), reply)
    else if (step.type !== 'assign') throw badArgument('step', 'a step of a recovery', step)
    else if (step.epoch !== groups.shardMap?.epoch) reply(false)
    else this.#commit(step, assignments(groups.shardMap, step.group), reply)
  }

  get #lost(): readonly NodeId[] {
    return lostOf(this.#parts.groups.memberList)
  }

  #survey(): Survey {
    const { self, clock } = this.#context.ports
    const { groups, transport, leaderless } = this.#parts
    const { shardMap, meta } = groups
    return {
      node: self,
      now: clock.wallTime(),
      level: groups.level,
      list: groups.memberList,
      givenUp: (meta && appliedRecovery(meta)?.lost) ?? [],
      peers: groups.members.filter((node) => transport.isUp(node)),
      epoch: shardMap?.epoch ?? 0,
      groups: shardMap === undefined ? [] : [...shardsByGroup(shardMap)],
      ranges: shardMap?.ranges ?? NO_RANGES,
      areMovesPaused: groups.pace.rules.isPaused,
      acceptors: leaderless.registers.acceptors?.present.map(({ node }) => node) ?? [],
      replicas: Array.from(groups.all.values(), (group) => this.#describe(group)),
    }
  }

  #describe(group: Group): SurveyedReplica {
    const { term, last, configuration, isNew, isRecovering } = group.core
    const shards = [...group.machine.shards]
    const ranges = this.#parts.groups.shardMap?.ranges ?? NO_RANGES
    return {
      node: this.#context.ports.self,
      group: group.id,
      term,
      last,
      configuration,
      state: group.failure !== undefined || group.isStopped ? 'failed' : isNew || isRecovering ? 'partial' : 'whole',
      isServing: group.isLeader && group.applied.term === term,
      calendars: shards.map(([shard, { calendar, time }]) => ({
        date: (group.shard(shard)?.time.estimate() ?? time) - calendar.lead,
        lead: calendar.lead,
      })),
      owned: shards.flatMap(([, { view }]) => view.intervals.owned),
      fits: shards.every(([shard, { view }]) => fitsRanges(ranges, shard, view.intervals)),
    }
  }

  *#examine({ group, inquiry }: Step<'examine'>): Steps<Page | false> {
    if (this.#parts.groups.placed(group) === undefined) return false
    try {
      const text = JSON.stringify(yield* examine(this.#copyOf(group), inquiry))
      const answer = randomId(this.#context.ports.random)
      this.#unread = { answer, text }
      return this.#page({ answer, from: 0 })
    } catch (error) {
      if (error !== OVERTAKEN) throw error
      return false
    }
  }

  #page({ answer, from }: Omit<Step<'page'>, 'type'>): Page | false {
    if (this.#unread === undefined || this.#unread.answer !== answer) return false
    const text = this.#unread.text.slice(from, from + PAGE_LENGTH)
    const isLast = text.length < PAGE_LENGTH
    if (isLast) this.#unread = undefined
    return { answer, text, isLast }
  }

  #copyOf(id: GroupId): GroupCopy {
    const { groups } = this.#parts
    const { ports, settings } = this.#context
    const group = groups.get(id)
    const { first = ORIGIN, last = ORIGIN } = group?.core ?? {}
    const hasInterval = allRanges(groups.shardMap?.ranges).some((range) => range.group === id)
    return {
      shards: groups.shardsOf(id),
      limits: { ...settings.machine, hasInterval },
      snapshot: group && ports.snapshots.newest(id),
      start: first.index,
      end: Math.min(last.index, Math.max(group?.core.persistedIndex ?? 0, group?.core.commit ?? 0)),
      entries(range) {
        const isKept = group?.isStopped === false && group.core.termAt(last.index) === last.term
        if (!isKept || range.from <= group.core.first.index) throw OVERTAKEN
        return ports.log.entries(id, range)
      },
      cold: ports.cold,
      memory: ports.memory,
    }
  }

  #exclude({ nodes, version }: Step<'exclude'>, reply: Reply): void {
    const { ports } = this.#context
    const { manifest, transport, groups, introductions, leaderless } = this.#parts
    const { memberList: list, shardMap, level } = groups
    const fresh = groups.members.filter((node) => nodes.includes(node) && !this.#lost.includes(node))
    const alive = fresh.find((node) => node === ports.self || transport.isUp(node))
    if (alive !== undefined)
      throw new TroupeError('CONFLICT', `${alive} is up, so it is not lost: check \`troupe status\``)
    if (list.version !== version) {
      reply(false)
      return
    }
    if (fresh.length > 0) {
      const gone = { directory: LOST_DIRECTORY, state: 'replaced' } as const
      const members = list.members.map((member) => (nodes.includes(member.node) ? { ...member, ...gone } : member))
      const next = { ...list, version: version + LATER, members }
      groups.follow(next)
      introductions.decided(shardMap, level, next)
    }
    for (const node of this.#lost) {
      // A node that only hangs still has its connection.
      transport.closed(node)
      ports.network.disconnect(node)
      groups.submit({ type: 'gone', node })
    }
    leaderless.registers.outlive(this.#lost, () => manifest.remember({}, () => reply(true)))
  }

  /** The new epochs are above all that a lost node can know, so no client or acceptor follows such a node again. */
  #record({ at, user, host, members, lastIndexes }: RecoveryRecord, reply: Reply): void {
    const { meta, memberList: list, shardMap } = this.#parts.groups
    checkTime('at', at)
    // A change that is under way would be overwritten, or would overwrite this one.
    if (meta === undefined || meta.applied.index < meta.core.last.index) reply(false)
    else if ((appliedMembers(meta)?.version ?? 0) >= list.version) reply(true)
    else {
      const indexes = Object.fromEntries(Object.entries(lastIndexes).map(([group, index]) => [group, Number(index)]))
      const names = { user: String(user), host: String(host), members: members.map(String), lost: this.#lost }
      const [acceptors] = [appliedAcceptors(meta), this.#parts.leaderless.registers.acceptors]
        .filter((known) => known !== undefined)
        .sort((one, other) => other.epoch - one.epoch)
      const facts = { shardMap: shardMap && later(shardMap), members: list, acceptors: acceptors && later(acceptors) }
      const commands = recoveryCommands(facts, { at, ...names, lastIndexes: indexes })
      this.#commit({ group: META_GROUP, shard: NO_SHARD }, commands, reply)
    }
  }

  /** Proposes commands to a shard that this node leads; by default, to the first of its group. */
  #commit(
    to: { readonly group: GroupId; readonly shard?: number },
    commands: readonly Uint8Array[],
    reply: Reply,
  ): void {
    const { groups } = this.#parts
    const replica = groups.get(to.group)?.shard(to.shard ?? groups.shardsOf(to.group)[0] ?? NO_SHARD)
    const statuses: number[] = []
    const answered = (_id: number, status: number): void => {
      if (statuses.push(status) === commands.length) reply(statuses.every((one) => one === REPLY.answered))
    }
    if (replica?.isActive !== true || commands.length === 0) reply(false)
    else for (const command of commands) replica.add({ reply: answered }, 0, command)
  }

  #takeOver({ group: id, last, term, now, missed, tickets }: TakeOver, reply: Reply): void {
    const { groups } = this.#parts
    const { ports } = this.#context
    if (this.#lost.length === 0)
      throw new TroupeError('CONFLICT', 'no member was given up, so no shard may go on without its majority')
    checkInteger('term', term, 0, 2 ** 32)
    checkTime('now', now)
    const commands = [...tickets.map(giveUpCommand), ...assignments(groups.shardMap, id)]
    const payloads = resumingEntries(groups.shardsOf(id), { now, level: groups.level, missed, commands })
    const group = groups.open(id)
    if (group?.core.last.index !== last.index || group.core.last.term !== last.term) {
      reply(false)
      return
    }
    const { incoming, outgoing, learners: following } = group.core.configuration
    const former = [...incoming, ...outgoing, ...following]
    const learners = groups.members.filter(
      (one) => former.includes(one) && one !== ports.self && !this.#lost.includes(one),
    )
    group.submit({ type: 'take-over', term: Math.max(term, group.core.term) + TERMS_LATER, learners, payloads })
    reply(true)
  }
}
