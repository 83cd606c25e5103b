/** Remembers which program runs which shard. */

import type { OtherProgram } from './program.ts'

export interface Owner {
  readonly program: OtherProgram
  /** The fencing token of the owner's lock. The owner with the highest token counts. */
  readonly token: number
}

export class Directory {
  readonly #owners = new Map<string, (Owner | undefined)[]>()
  /** The highest known tokens of the shards, also of owners that are gone. */
  readonly #tokens = new Map<string, number[]>()

  ownerOf(definition: string, shard: number): Owner | undefined {
    return this.#owners.get(definition)?.[shard]
  }

  /**
   * Notes the owner of a shard. Returns false if a later owner is known.
   *
   * @param owner undefined for this program
   */
  owns(definition: string, shard: number, owner: Owner | undefined, token: number): boolean {
    const tokens = this.#tokens.get(definition) ?? []
    this.#tokens.set(definition, tokens)
    if (token < (tokens[shard] ?? 0)) return false
    tokens[shard] = token
    const owners = this.#owners.get(definition) ?? []
    this.#owners.set(definition, owners)
    owners[shard] = owner
    return true
  }

  left(program: OtherProgram): void {
    for (const owners of this.#owners.values())
      for (const [shard, owner] of owners.entries()) if (owner?.program === program) owners[shard] = undefined
  }
}
