/** The types of Troupe's identifiers. Each kind has its own type, so that the compiler tells them apart. */

declare const brand: unique symbol
type Branded<Value, Kind extends string> = Value & { readonly [brand]: Kind }

/** An engine in the cluster: 1–64 characters of `A–Z a–z 0–9 . _ -`. Stored in its data directory, and never reused. */
export type NodeId = Branded<string, 'NodeId'>

/** A set of replicas that share one log. Group 0 is the meta group, which stores the shard map and the agreed level. */
export type GroupId = Branded<number, 'GroupId'>

/** A part of the keys (see `native/format/sharding/`), which one group of replicas owns at a time. */
export type ShardId = Branded<number, 'ShardId'>

/** Identifies a client for deduplication: a random integer below 2^52. */
export type SessionId = Branded<number, 'SessionId'>

export const META_GROUP: GroupId = 0 as GroupId

const NODE_ID_PATTERN = /^[A-Za-z0-9._-]{1,64}$/

export function isNodeId(text: string): text is NodeId {
  return NODE_ID_PATTERN.test(text)
}
