/**
 * Registers one listener on each `AbortSignal`, however many callbacks wait for it: Node warns of a memory leak above
 * ten listeners.
 */

interface Listened<Waiting> {
  readonly waiting: Set<Waiting>
  readonly listener: () => void
}

export class Aborts<Waiting> {
  readonly #aborted: (waiting: Waiting) => void
  readonly #signals = new WeakMap<AbortSignal, Listened<Waiting>>()

  constructor(aborted: (waiting: Waiting) => void) {
    this.#aborted = aborted
  }

  add(one: Waiting, signal: AbortSignal): void {
    const known = this.#signals.get(signal)
    if (known !== undefined) {
      known.waiting.add(one)
      return
    }
    const waiting = new Set([one])
    const listener = (): void => {
      for (const each of waiting) this.#aborted(each)
    }
    this.#signals.set(signal, { waiting, listener })
    signal.addEventListener('abort', listener)
  }

  remove(one: Waiting, signal: AbortSignal): void {
    const listened = this.#signals.get(signal)
    if (listened === undefined) return
    listened.waiting.delete(one)
    if (listened.waiting.size > 0) return
    this.#signals.delete(signal)
    signal.removeEventListener('abort', listened.listener)
  }
}

/**
 * The functions that wait for signals. Hot paths use this instead of `onAbort`, which creates a function.
 *
 * A module may keep this state, because each entry belongs to one signal and ends with it. Nodes in one process share
 * an entry only if they share the signal.
 */
export const LISTENERS: Aborts<() => void> = new Aborts((listener) => listener())

/** Calls `listener` when a signal aborts that has not aborted yet. Returns the function that ends the listening. */
export function onAbort(signal: AbortSignal, listener: () => void): () => void {
  LISTENERS.add(listener, signal)
  return () => LISTENERS.remove(listener, signal)
}

/** Resolves when one of the signals has aborted. */
export function aborted(...signals: readonly AbortSignal[]): Promise<void> {
  return new Promise((resolve) => {
    for (const signal of signals) {
      if (signal.aborted) resolve()
      else onAbort(signal, resolve)
    }
  })
}

/**
 * An `AbortSignal` that aborts as soon as one of several sources does. The result of `AbortSignal.any` cannot be
 * released: while it has a listener, its sources keep it, so one that lives as long as its process would leak memory.
 */
export class JoinedSignal {
  readonly #controller = new AbortController()
  readonly #leave: (() => void)[] = []

  constructor(sources: readonly (AbortSignal | undefined)[]) {
    for (const source of sources) {
      if (source?.aborted === true) this.abort(source.reason)
      else if (source !== undefined) this.#leave.push(onAbort(source, () => this.abort(source.reason)))
    }
  }

  get signal(): AbortSignal {
    return this.#controller.signal
  }

  abort(reason: unknown): void {
    this.#controller.abort(reason)
  }

  /** Stops following the sources. After that, only `abort` aborts this signal. */
  release(): void {
    for (const leave of this.#leave.splice(0)) leave()
  }
}
