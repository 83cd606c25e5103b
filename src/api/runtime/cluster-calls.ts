/** The methods of a Troupe that change the members and the shards of its cluster. */

import type { CallOptions } from '../../contract/contract.ts'
import type { MovePlan } from '../../contract/model/moves.ts'
import { NO_OPTIONS } from '../data/call.ts'
import * as members from './members.ts'
import * as moves from './moves.ts'
import { resizeMap } from './resize.ts'
import { type PlaceOptions, placeTenant } from './tenants.ts'

export class ClusterCalls {
  readonly #parts: () => members.MemberParts

  constructor(parts: () => members.MemberParts) {
    this.#parts = parts
  }

  removeNode(node: string | readonly string[], options: members.RemoveNodeOptions = NO_OPTIONS): Promise<void> {
    return members.removeNode(this.#parts(), node, options)
  }

  replaceNode(node: string, options: CallOptions = NO_OPTIONS): Promise<void> {
    return members.replaceNode(this.#parts(), node, options)
  }

  activateVersion(options: members.ActivateOptions = NO_OPTIONS): Promise<void> {
    return members.activateVersion(this.#parts(), options)
  }

  transferLeadership(leadership: members.Leadership, options: CallOptions = NO_OPTIONS): Promise<void> {
    return members.transferLeadership(this.#parts(), leadership, options)
  }

  splitMap(map: members.OrderedMap, key: string, options: CallOptions = NO_OPTIONS): Promise<void> {
    return members.changeRanges(this.#parts(), { type: 'split', map, key }, options)
  }

  mergeMap(map: members.OrderedMap, key: string, options: CallOptions = NO_OPTIONS): Promise<void> {
    return members.changeRanges(this.#parts(), { type: 'merge', map, key }, options)
  }

  resizeMap(map: members.OrderedMap, shards: number, options: CallOptions = NO_OPTIONS): Promise<void> {
    return resizeMap(this.#parts(), { map, shards }, options)
  }

  moves(options: moves.MovesOptions = NO_OPTIONS): Promise<MovePlan> {
    return moves.planMoves(this.#parts(), options)
  }

  changeMoves(options: moves.ChangeMovesOptions): Promise<void> {
    return moves.changeMoves(this.#parts(), options)
  }

  placeTenant(tenant: string, options: PlaceOptions = NO_OPTIONS): Promise<void> {
    return placeTenant(this.#parts(), tenant, options)
  }
}
