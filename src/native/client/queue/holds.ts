/** Tells shards that a handler has slowed down its key or its queue. */

import type { Millis } from '../../../base/time.ts'
import { Once } from '../../../call/once.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { encodeHold, QUEUE_COMMAND } from '../../format/command/queue.ts'
import { commandVerb } from '../route/body.ts'
import type { Router } from '../route/router.ts'

const HOLD = commandVerb(QUEUE_COMMAND.hold)
/** A shard that is down must not keep a message in another one from being settled. */
const OTHER_SHARD: CallOptions = { timeout: 2000 }

export class Holds {
  readonly #router: Router
  /** The messages of a batch share their commands. */
  readonly #commands = new Once<object>()

  constructor(router: Router) {
    this.#router = router
  }

  /** Holds a key in the shard of its message, or with `''` the queue in all shards. */
  async hold({ queue, shard: own }: { queue: string; shard: number }, key: string, duration: Millis): Promise<void> {
    const router = this.#router
    const ask = (shard: number, options: CallOptions): Promise<object> =>
      this.#commands.refresh(`${shard} ${duration} ${queue} ${key}`, () =>
        router.ask(HOLD, shard, options, (writer) => encodeHold(writer, queue, key, Math.ceil(duration))),
      )
    const others = key === '' ? router.shards.flatMap((_, shard) => (shard === own ? [] : ask(shard, OTHER_SHARD))) : []
    await Promise.all([ask(own, {}), Promise.allSettled(others)])
  }
}
