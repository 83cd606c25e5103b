/** The registers of a node that goes on without all others. */

import { ByteReader, ByteWriter } from '../../../../base/binary/bytes.ts'
import type { WallMillis } from '../../../../base/time.ts'
import type { LocalStore } from '../../host/local-store.ts'
import { Registers } from '../../protocol/paxos/acceptor.ts'
import { type Acceptor, type Acceptors, firstFloor } from '../../protocol/paxos/acceptors.ts'
import { readAcceptors, writeAcceptors } from '../../wire/paxos.ts'

/** The store's key of the random number that a node has as an acceptor. */
export const LIFE = '\0life'
/** The store's key of the acceptors that a node follows. */
export const ACCEPTORS = '\0acceptors'

/** How much later the next epoch or round is than the one that the node knows: the lost nodes may have known later ones. */
const LATER = 2 ** 20

/**
 * Makes a node the only acceptor of the registers that it has, even if it was not one of the acceptors any more. Each
 * register skips the revisions that the lost nodes may have given it.
 *
 * @param acceptor the node, with a random number that no acceptor has used before
 */
export function keepRegisters(store: LocalStore, acceptor: Acceptor, now: WallMillis): Acceptors {
  const stored = store.get(ACCEPTORS)
  const first = firstFloor(now)
  // A node that has lost its store does not know the epoch of the meta group. The clock is ahead of any epoch.
  const { epoch, floor } = stored === undefined ? { epoch: first, floor: 0 } : readAcceptors(new ByteReader(stored))
  const acceptors = { epoch: epoch + LATER, present: [acceptor], next: [], floor: Math.max(first, floor + LATER) }
  const registers = new Registers(store)
  for (const key of registers.keys()) {
    const round = Math.max(acceptors.floor, registers.refusedRound(key) + LATER)
    registers.promise(key, { round, proposer: 0 })
  }
  storeLife(store, acceptor.life)
  storeAcceptors(store, acceptors)
  return acceptors
}

export function storeLife(store: LocalStore, life: number): void {
  const writer = new ByteWriter(8)
  writer.u53(life)
  store.set(LIFE, writer.take())
}

export function storeAcceptors(store: LocalStore, acceptors: Acceptors): void {
  const writer = new ByteWriter()
  writeAcceptors(writer, acceptors)
  store.set(ACCEPTORS, writer.take())
}
