/** The signals that the handlers of an actor have got for their calls. */

/** How many signals are listed before the first search for those that nobody uses any more. */
const FIRST_SWEEP = 64

/**
 * Work that a handler begins may outlive the call, and must still end with the actor. The signals are held weakly,
 * because an actor answers any number of calls.
 */
export class CallSignals {
  readonly #controllers = new WeakMap<AbortSignal, AbortController>()
  #signals: WeakRef<AbortSignal>[] = []
  #nextSweep = FIRST_SWEEP

  add(controller: AbortController): void {
    this.#controllers.set(controller.signal, controller)
    if (this.#signals.push(new WeakRef(controller.signal)) < this.#nextSweep) return
    this.#signals = this.#signals.filter((signal) => signal.deref() !== undefined)
    this.#nextSweep = Math.max(FIRST_SWEEP, 2 * this.#signals.length)
  }

  abort(reason: unknown): void {
    for (const weak of this.#signals.splice(0)) {
      const signal = weak.deref()
      if (signal !== undefined) this.#controllers.get(signal)?.abort(reason)
    }
  }
}
