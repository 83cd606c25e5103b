import type { Acceptors } from './acceptors.ts'
import type { Ballot } from './state.ts'

/** Each request carries the epoch of the acceptors whose quorum it needs, and an id that is unique in the cluster. */
interface Asked {
  readonly epoch: number
  readonly id: number
  readonly key: string
}

interface Answered {
  readonly id: number
  /** The acceptor that answers. */
  readonly life: number
}

/** States are encoded; see `state.ts`. */
export type PaxosMessage =
  | (Asked & { readonly type: 'prepare'; readonly ballot: Ballot })
  /** `state` is undefined if the acceptor has accepted nothing; `floor` is its highest round of erased registers. */
  | (Answered & {
      readonly type: 'promise'
      readonly accepted: Ballot
      readonly state: Uint8Array | undefined
      readonly floor: number
    })
  /** Also asks for a promise for the ballot `next`, so that the same proposer needs no `prepare` for its next change. */
  | (Asked & { readonly type: 'accept'; readonly ballot: Ballot; readonly next: Ballot; readonly state: Uint8Array })
  | (Answered & { readonly type: 'accepted' })
  /** The acceptor has promised a ballot of this round. */
  | (Answered & { readonly type: 'refused'; readonly round: number })
  /** Asks for the state, unless it was accepted with the ballot `known`. */
  | (Asked & { readonly type: 'read'; readonly known: Ballot })
  | (Answered & { readonly type: 'found'; readonly accepted: Ballot; readonly state: Uint8Array | undefined })
  /** Erases a register without a value that every acceptor has accepted with this ballot. */
  | (Asked & { readonly type: 'erase'; readonly ballot: Ballot })
  /** Asks for the registers with a value, from `key` up to `until`, which is excluded. */
  | (Asked & { readonly type: 'list'; readonly until: string; readonly limit: number })
  | (Answered & { readonly type: 'listed'; readonly keys: readonly string[] })
  /** Asks for the digests of all registers, in so many parts. The key is empty. This needs level 7. */
  | (Asked & { readonly type: 'digest'; readonly parts: number })
  | (Answered & { readonly type: 'digested'; readonly digests: Int32Array })
  /** Tells a node the acceptors of a later epoch. */
  | { readonly type: 'acceptors'; readonly acceptors: Acceptors }
