/**
 * Follows an eventually consistent map at the node to which the program's reads and writes go. Each node applies the
 * changes in its own order, so a watch cannot continue at another one.
 */

import { ByteReader, type ByteWriter } from '../../../base/binary/bytes.ts'
import { isTroupeError, type TroupeError } from '../../../base/error.ts'
import type { Millis, Timer } from '../../../base/time.ts'
import type { EventualWatchOptions } from '../../../contract/contract.ts'
import { ChangeFeed, missedChanges } from '../../../contract/model/eventual/change-feed.ts'
import { readKeyChange, type WatchedKeys, writeWatchedKeys } from '../../format/wire/eventual.ts'
import { NO_SHARD, OPERATION } from '../../format/wire/request.ts'
import { Link } from '../route/link.ts'
import { Operation } from '../route/operation.ts'
import { FIND_NODE } from '../route/ping.ts'
import { ENDLESS, type Router, type Subscriber } from '../route/router.ts'

const CHECK_MS: Millis = 1000
/** After so many checks in a row that find its link silent, the node counts as lost. */
const SILENT_CHECKS = 3

export class EventualWatch implements Subscriber {
  readonly changes: ChangeFeed
  readonly #router: Router
  readonly #keys: WatchedKeys
  /** Ends the search for a node, or the stream. */
  #leave: (() => void) | undefined
  #check: Timer | undefined
  #isStanding = false

  constructor(router: Router, keys: WatchedKeys, options: EventualWatchOptions) {
    this.#router = router
    this.#keys = keys
    this.changes = new ChangeFeed(options, () => {
      router.subscribers.add(this)
      this.#find()
      return () => {
        router.subscribers.delete(this)
        this.#stop()
      }
    })
  }

  driverClosed(error: TroupeError): void {
    this.changes.feed.fail(error)
  }

  #find(): void {
    const operation = new Operation(FIND_NODE, {})
    this.#leave = () => {
      if (operation.state !== 'new') this.#router.reject(operation, this.#router.closedError)
    }
    this.#router.submit(operation, ENDLESS).then(
      (link) => this.#open(link),
      (error: unknown) => this.changes.feed.fail(error),
    )
  }

  #open(link: unknown): void {
    if (this.changes.feed.isEnded) return
    if (!(link instanceof Link && link.isOpen)) {
      this.#find()
      return
    }
    const encode = (writer: ByteWriter): void => writeWatchedKeys(writer, this.#keys)
    const id = link.stream(
      { operation: OPERATION.eventualWatch, shard: NO_SHARD, encode },
      { shard: NO_SHARD, event: (bytes) => this.#received(bytes), lost: (refusal) => this.#lost(refusal) },
    )
    this.#leave = () => link.end(NO_SHARD, id)
    this.#checkLater(link, 0)
  }

  #received(bytes: Uint8Array): void {
    // Copy the bytes, because a waiting change would keep its whole frame in memory.
    if (this.#isStanding) this.changes.push(readKeyChange(new ByteReader(new Uint8Array(bytes))))
    else {
      this.#isStanding = true
      this.changes.stand()
    }
  }

  #lost(refusal?: TroupeError): void {
    this.#stop()
    const isOfNode = refusal === undefined || isTroupeError(refusal, 'UNREACHABLE') || isTroupeError(refusal, 'CLOSED')
    if (!isOfNode) this.changes.feed.fail(refusal)
    else if (this.#isStanding) this.changes.feed.fail(missedChanges('has lost its node'))
    else this.#find()
  }

  /** A connection to a node that hangs, or whose packets are dropped, stays open. */
  #checkLater(link: Link, silences: number): void {
    const { clock, scheduler } = this.#router
    if (link.isInProcess) return
    this.#check = scheduler.at(clock.now() + CHECK_MS, () => {
      const count = link.isSilent ? silences + 1 : 0
      if (count < SILENT_CHECKS) this.#checkLater(link, count)
      else this.#lost()
    })
  }

  #stop(): void {
    this.#check?.cancel()
    this.#leave?.()
  }
}
