/** A node counts its connections and network errors. The counters begin at 0 when the node starts. */

export interface NetworkCounters {
  /** The number of established connections to peers. */
  connected: number
  disconnected: number
  clients: number
  /** The number of handshakes that either side refused. */
  refused: number
  /**
   * The number of connections that were closed because of invalid data, sent by something other than Troupe or damaged
   * in transit.
   */
  malformed: number
  /**
   * The number of connections that were closed without an answer, because there were too many or the node was not
   * ready.
   */
  dropped: number
  /** The number of connections to peers that were closed because nothing came back. */
  silent: number
  dialFailures: number
  /** The number of frames that were refused because the peer's byte budget was used up. */
  overBudget: number
}

export function newCounters(): NetworkCounters {
  return {
    connected: 0,
    disconnected: 0,
    clients: 0,
    refused: 0,
    malformed: 0,
    dropped: 0,
    silent: 0,
    dialFailures: 0,
    overBudget: 0,
  }
}
