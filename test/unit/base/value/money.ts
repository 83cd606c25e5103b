/** A value class without a public field. */
export class Money {
  readonly #cents = 1999

  toJSON(): number {
    return this.#cents
  }
}
