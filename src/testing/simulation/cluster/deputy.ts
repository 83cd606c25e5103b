/** The deputy of a simulated program: another thread of its computer, which starts when it is first needed. */

import type { Millis } from '../../../base/time.ts'
import { runDelegation } from '../../../native/client/lease/delegation.ts'
import type { Delegation, Deputy, Renewals } from '../../../native/client/route/deputy.ts'
import { Router, type RouterOptions } from '../../../native/client/route/router.ts'
import type { Computer } from '../world/computer.ts'

export class SimulatedDeputy implements Deputy {
  readonly #computer: Computer
  readonly #wayOf: (thread: Computer) => RouterOptions
  #router: Router | undefined

  constructor(computer: Computer, wayOf: (thread: Computer) => RouterOptions) {
    this.#computer = computer
    this.#wayOf = wayOf
  }

  async ready(): Promise<void> {
    this.#started()
  }

  take(delegation: Delegation, sentAt: Millis): Renewals {
    const renewals = { sentAt, answeredAt: this.#computer.now(), deputyAt: Number.NEGATIVE_INFINITY, isEnded: false }
    runDelegation(this.#started(), delegation, renewals)
    return renewals
  }

  close(): void {
    void this.#router?.close()
  }

  #started(): Router {
    this.#router ??= new Router(this.#wayOf(this.#computer.startThread('deputy')))
    return this.#router
  }
}
