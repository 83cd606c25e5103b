/** The tasks of a group's leader besides the log: deliveries, subscriptions, leases, cron schedules, intents, the outbox. */

import { ByteReader, NO_BYTES } from '../../../../base/binary/bytes.ts'
import type { NodeId } from '../../../../base/identity.ts'
import type { Millis, Timer } from '../../../../base/time.ts'
import { readConsumeRequest, readConsumersRequest, readExtendRequest } from '../../../format/wire/delivery.ts'
import { encodeHandoverNote, type HandoverNote } from '../../../format/wire/handover-note.ts'
import { OPERATION, REPLY, type Request } from '../../../format/wire/request.ts'
import { readSubscribeRequest } from '../../../format/wire/subscription.ts'
import type { Machine } from '../../machine/machine.ts'
import { unknownOperation } from '../stream/refusal.ts'
import type { Source } from '../stream/source.ts'
import { Candidates } from './candidates.ts'
import { Deliveries } from './deliveries.ts'
import { Division } from './division.ts'
import { EphemeralLeases } from './ephemeral-leases.ts'
import { FollowUpRunner } from './follow-ups.ts'
import { IntentKeeper } from './intents.ts'
import type { LeaderPorts } from './leader-time.ts'
import { LeaseKeeper } from './leases.ts'
import { OutboxRelay, type ShardSender } from './outbox-relay.ts'
import { Planner } from './planner.ts'
import { Subscriptions } from './subscriptions.ts'
import { Trimmer } from './trimmer.ts'

export interface LeaderTaskPorts extends LeaderPorts {
  readonly machine: Machine
  readonly shards: ShardSender
  isWatched(map: string, key: string): boolean
  peers(): readonly NodeId[]
  lastHeard(peer: NodeId): Millis
  sendHandoverNote(to: NodeId, note: Uint8Array): void
}

/** Pause before a leader proposes what it could not propose during a handover. */
const RETRY_MS: Millis = 100

export class LeaderTasks {
  readonly #ports: LeaderTaskPorts
  readonly deliveries: Deliveries
  readonly leases: LeaseKeeper
  readonly #followUps: FollowUpRunner
  readonly #candidates: Candidates
  readonly #ephemeralLeases: EphemeralLeases
  readonly #subscriptions: Subscriptions
  readonly #trimmer: Trimmer
  readonly #planner: Planner
  readonly #outboxRelay: OutboxRelay
  readonly division: Division
  readonly intents: IntentKeeper
  /** A timer that runs while a handover of the leadership keeps this replica from proposing. */
  #retry: Timer | undefined
  /** The newest handover note that this replica has got. */
  #handoverNote: HandoverNote | undefined

  constructor(ports: LeaderTaskPorts) {
    this.#ports = ports
    const { machine } = ports
    const inherited = (): HandoverNote | undefined =>
      this.#handoverNote?.term === ports.term() - 1 ? this.#handoverNote : undefined
    this.deliveries = new Deliveries({
      inherited,
      queues: () => machine.view.queues,
      barOf: (queue) => machine.view.migration.barOf('queue', queue),
      ...ports,
    })
    this.leases = new LeaseKeeper({ leases: () => machine.view.leases, ...ports })
    this.#followUps = new FollowUpRunner({ leases: () => machine.view.leases, ...ports })
    this.#candidates = new Candidates({ leases: () => machine.view.leases, ...ports })
    this.#ephemeralLeases = new EphemeralLeases({ leases: () => machine.view.leases, inherited, ...ports })
    this.#subscriptions = new Subscriptions({
      topics: () => machine.view.topics,
      barOf: (topic) => machine.view.migration.barOf('topic', topic),
      ...ports,
    })
    this.#trimmer = new Trimmer(ports)
    this.#planner = new Planner({ schedules: () => machine.view.schedules, ...ports })
    this.#outboxRelay = new OutboxRelay({ outbox: () => machine.view.outbox, ...ports })
    this.division = new Division(ports)
    this.intents = new IntentKeeper(ports)
  }

  /** Handles a request that only a leader answers. Throws `malformed` if its bytes are not such a request. */
  request(source: Source, { id, operation, bytes }: Request): void {
    const reader = new ByteReader(bytes)
    switch (operation) {
      case OPERATION.consume:
        this.deliveries.open(source, id, readConsumeRequest(reader))
        break
      case OPERATION.settle:
        this.deliveries.settle(source, id, bytes)
        break
      case OPERATION.extend:
        this.deliveries.extend(source, id, readExtendRequest(reader))
        break
      case OPERATION.subscribe:
        this.#subscriptions.open(source, id, readSubscribeRequest(reader))
        break
      case OPERATION.presence:
        this.#ephemeralLeases.open(source, id, reader.u53(), reader.u8() === 1 && !source.isPeer)
        break
      case OPERATION.orphans:
        while (reader.remaining > 0) this.intents.preparing({ isClosed: true }, reader.u53())
        source.reply(id, REPLY.answered, NO_BYTES)
        break
      case OPERATION.consumers:
        this.deliveries.tellConsumers(source, id, readConsumersRequest(reader))
        break
      case OPERATION.lost:
        this.deliveries.lose(source, id, readConsumeRequest(reader))
        break
      default:
        source.reply(id, REPLY.refused, unknownOperation(operation))
    }
  }

  /** Does the work that follows when log entries were applied, or when this replica has come to lead. */
  advance(): void {
    this.deliveries.advance()
    this.leases.advance()
    this.#followUps.advance()
    this.#candidates.advance()
    this.#ephemeralLeases.advance()
    this.#subscriptions.advance()
    this.#trimmer.advance()
    this.#planner.advance()
    this.#outboxRelay.advance()
    this.division.advance()
    this.intents.advance()
  }

  /** Called when the marks of a migration have changed. */
  followMarks(): void {
    this.deliveries.followMarks()
    this.#subscriptions.followMarks()
  }

  /** Calls `lead` a little later: during a handover the replica cannot propose, and the handover may fail. */
  leadLater(lead: () => void): void {
    const { clock, scheduler } = this.#ports
    if (this.#retry !== undefined) return
    this.#retry = scheduler.at(clock.now() + RETRY_MS, () => {
      this.#retry = undefined
      if (this.#ports.isActive()) lead()
      this.#ports.touch()
    })
  }

  inherit(note: HandoverNote): void {
    if (note.term <= (this.#handoverNote?.term ?? 0)) return
    this.#handoverNote = note
    this.deliveries.inherit()
  }

  /** Ends the work of a leader for the rest of its term, and tells the other replicas who still has messages. */
  resign(): void {
    const note = this.deliveries.handoverNote()
    const { absent } = this.#ephemeralLeases
    this.stepDown()
    if (note !== undefined)
      for (const peer of this.#ports.peers())
        this.#ports.sendHandoverNote(peer, encodeHandoverNote({ ...note, absent }))
  }

  stepDown(): void {
    this.deliveries.stepDown()
    this.leases.stepDown()
    this.#followUps.stepDown()
    this.#candidates.stepDown()
    this.#ephemeralLeases.stepDown()
    this.#subscriptions.stepDown()
    this.#trimmer.stepDown()
    this.#planner.stepDown()
    this.#outboxRelay.stepDown()
    this.division.stepDown()
    this.intents.stepDown()
  }
}
