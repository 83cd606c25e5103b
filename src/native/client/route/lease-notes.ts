/** The notes by which the leases of a dead program end before their ttl. */

export interface NotedLease {
  readonly shard: number
  readonly id: number
}

export interface LeaseNotes {
  /** Notes a lease where it outlasts the process. The returned function says that the lease is over. */
  add(lease: NotedLease): () => void
}
