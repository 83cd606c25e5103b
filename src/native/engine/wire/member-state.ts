/** The states of a member, and the transitions between them (decision 96). The meta group stores each member's state. */

export type MemberState =
  /** Keeps its share of the data, and votes. */
  | 'voter'
  /** Keeps all data without a vote. */
  | 'standby'
  /** Keeps no shard, and forwards calls. */
  | 'spare'
  /** A voter that is away, and loses its votes without waiting for successors. */
  | 'muted'
  /** A spare that is away, and loses its last votes without waiting for successors. */
  | 'relieved'
  /** Leaves as soon as other nodes have its replicas, and stays out. */
  | 'removed'
  /** Leaves as soon as other nodes have its replicas. A node with the same name may join then. */
  | 'replaced'

interface HasState {
  readonly state: MemberState
}

export type Transition = 'promote' | 'standBy' | 'release' | 'mute' | 'unmute' | 'remove' | 'replace'

/** Each transition names the next state of the states that it changes. */
const TRANSITIONS: Readonly<Record<Transition, Partial<Record<MemberState, MemberState>>>> = {
  promote: { standby: 'voter', spare: 'voter', relieved: 'muted' },
  standBy: { voter: 'standby', spare: 'standby', muted: 'relieved' },
  release: { voter: 'spare', standby: 'spare', muted: 'relieved' },
  mute: { voter: 'muted', standby: 'relieved', spare: 'relieved' },
  unmute: { muted: 'voter', relieved: 'spare' },
  remove: { voter: 'removed', standby: 'removed', spare: 'removed', muted: 'removed', relieved: 'removed' },
  replace: {
    voter: 'replaced',
    standby: 'replaced',
    spare: 'replaced',
    muted: 'replaced',
    relieved: 'replaced',
    removed: 'replaced',
  },
}

/** Returns the state of a member after these transitions. */
export function stateAfter({ state }: HasState, ...transitions: readonly Transition[]): MemberState {
  return transitions.reduce((from, name) => TRANSITIONS[name][from] ?? from, state)
}

/** Whether a member has the place of a voter, even if it is muted at present. */
export function hasSeat({ state }: HasState): boolean {
  return state === 'voter' || state === 'muted'
}

/** Whether a member is to keep shards. */
export function isKeeper(member: HasState): boolean {
  return hasSeat(member) || member.state === 'standby'
}

export function isSpare({ state }: HasState): boolean {
  return state === 'spare' || state === 'relieved'
}

export function isMuted({ state }: HasState): boolean {
  return state === 'muted' || state === 'relieved'
}

export function isLeaving({ state }: HasState): boolean {
  return state === 'removed' || state === 'replaced'
}
