/** Waits for one turn of the real event loop, so that every promise that can settle has settled. */
export class MacrotaskTurn {
  readonly #channel = new MessageChannel()
  #resolve: () => void = () => {}

  constructor() {
    this.#channel.port1.addEventListener('message', () => this.#resolve())
    this.#channel.port1.start()
  }

  pass(): Promise<void> {
    return new Promise((resolve) => {
      this.#resolve = resolve
      this.#channel.port2.postMessage(undefined)
    })
  }

  close(): void {
    this.#channel.port1.close()
  }
}
