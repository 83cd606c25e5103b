/** Writes the intents and the waiting commands of a shard into sections of a snapshot, and reads them. */

import { type ByteReader, ByteWriter, malformed } from '../../../../base/binary/bytes.ts'
import type { LeaderMicros } from '../../../format/command/batch.ts'
import { type CommandHead, readHead } from '../../../format/command/command.ts'
import { expectVersion, type FrozenTable, type Renewal } from '../table/table.ts'
import { CLAIM_STATES, Claim, Claims } from './claims.ts'

const VERSION = 1
/** A section ends once it has this size. A body is cut into pieces of this size, because a backup has no large frames. */
const PIECE_BYTES = 29_000
/**
 * The kinds of records, which are their first bytes. The pieces of a body come before their claim. A claim from level 5 on
 * is a `strictClaim`, which also has `[until u53, usedBy u53]`.
 */
const RECORD = { counters: 1, refused: 2, piece: 3, claim: 4, strictClaim: 5, jump: 6 } as const

/** The replicated state of the intent table. */
export class IntentState {
  readonly claims: Claims = new Claims()
  /** For each participant, the ticket up to which this shard has given up its transactions. */
  readonly refused: Map<number, number> = new Map()
  lastTicket = 0
  /** The shard takes no new intents before this time. */
  drainsUntil: LeaderMicros = 0
  /** The shard's time after its last jump; 0 for none. */
  jumpedTo: LeaderMicros = 0
  /** The pieces of the body that is being loaded. */
  readonly #loading: ByteWriter = new ByteWriter(0)

  freeze(): FrozenTable {
    const { lastTicket, drainsUntil, jumpedTo } = this
    const claims = Array.from(this.claims.all.values(), (claim) => {
      const { ticket, head, body, state, isStrict, until, usedBy } = claim
      return { ticket, head, body, state, isStrict, until, usedBy }
    })
    const frozen = { lastTicket, drainsUntil, jumpedTo, claims, refused: [...this.refused] }
    return { sections: () => encodeSections(frozen), release(): void {} }
  }

  /** Of a backup, only the intents count: all else belongs to the clients and range shards of the old cluster. */
  load(section: ByteReader, renewal: Renewal | undefined): void {
    expectVersion('intents', section.u8(), VERSION)
    while (section.remaining > 0) {
      const record = section.u8()
      if (record === RECORD.counters) [this.lastTicket, this.drainsUntil] = [section.u53(), section.u53()]
      else if (record === RECORD.jump) this.jumpedTo = section.u53()
      else if (record === RECORD.refused) this.refused.set(section.u32(), section.u53())
      else if (record === RECORD.piece) this.#loading.raw(section.blob())
      else if (record === RECORD.claim || record === RECORD.strictClaim)
        this.#loadClaim(section, record === RECORD.strictClaim, renewal !== undefined)
      else throw malformed(`the part of a snapshot with the intents has a record of the unknown kind ${record}`)
    }
    if (renewal !== undefined) this.refused.clear()
  }

  #loadClaim(section: ByteReader, isStrict: boolean, isOfBackup: boolean): void {
    const head: CommandHead = { kind: 0, session: 0, sequence: 0, acknowledged: 0 }
    readHead(section, head)
    const claim = new Claim(section.u53(), head, this.#loading.take(0), { isStrict })
    const state = CLAIM_STATES[section.u8()]
    if (state === undefined) throw malformed('a stored intent has an unknown state')
    if (isStrict) [claim.until, claim.usedBy] = [section.u53(), section.u53()]
    claim.covers = this.claims.ofTurn(claim.preparation?.id ?? 0).filter(({ usedBy }) => usedBy === claim.ticket)
    // The shard itself has made the commands without a session, such as the deletion of a key whose lease has ended.
    const isOfClient = head.session !== 0 || claim.preparation !== undefined
    claim.state = isOfBackup && isOfClient && state === 'waiting' ? 'cancelled' : state
    this.claims.add(claim)
    if (state === 'holding') this.claims.hold(claim)
  }
}

interface Frozen {
  readonly lastTicket: number
  readonly drainsUntil: LeaderMicros
  readonly jumpedTo: LeaderMicros
  readonly refused: readonly (readonly [shard: number, ticket: number])[]
  readonly claims: readonly Pick<Claim, 'ticket' | 'head' | 'body' | 'state' | 'isStrict' | 'until' | 'usedBy'>[]
}

function* encodeSections(frozen: Frozen): Generator<Uint8Array> {
  const writer = new ByteWriter()
  writer.u8(VERSION)
  for (const _ of writeRecords(writer, frozen)) {
    if (writer.length < PIECE_BYTES) continue
    yield writer.copy()
    writer.u8(VERSION)
  }
  if (writer.length > 1) yield writer.copy()
}

/** Yields after each record. Writes none for a shard that has never taken part, so that older versions read its state. */
function* writeRecords(writer: ByteWriter, frozen: Frozen): Generator<void> {
  const { lastTicket, drainsUntil, jumpedTo, refused, claims } = frozen
  if (lastTicket > 0 || drainsUntil > 0) {
    writer.u8(RECORD.counters)
    writer.u53(lastTicket)
    writer.u53(drainsUntil)
  }
  if (jumpedTo > 0) {
    writer.u8(RECORD.jump)
    writer.u53(jumpedTo)
  }
  for (const [shard, ticket] of refused) {
    writer.u8(RECORD.refused)
    writer.u32(shard)
    writer.u53(ticket)
    yield
  }
  for (const { ticket, head, body, state, isStrict, until, usedBy } of claims) {
    for (let at = 0; at < body.length; at += PIECE_BYTES) {
      writer.u8(RECORD.piece)
      writer.blob(body.subarray(at, at + PIECE_BYTES))
      yield
    }
    writer.u8(isStrict ? RECORD.strictClaim : RECORD.claim)
    writer.u8(head.kind)
    for (const field of [head.session, head.sequence, head.acknowledged, ticket]) writer.u53(field)
    writer.u8(CLAIM_STATES.indexOf(state))
    if (isStrict) for (const field of [until, usedBy]) writer.u53(field)
  }
}
