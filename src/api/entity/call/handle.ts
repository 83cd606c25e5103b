/** Makes the handles through which programs call entities. */

import { refuseUnknownOptions } from '../../../base/argument.ts'
import type { Duration } from '../../../base/duration.ts'
import type { WallMillis } from '../../../base/time.ts'
import type { CallOptions } from '../../../contract/contract.ts'
import { CALL_OPTIONS, callOf, checkedCall, checkSignal, NO_OPTIONS } from '../../data/call.ts'
import { READING } from '../../data/reading.ts'
import type { OwnReading } from '../../message/follow.ts'
import type { MessageParts } from '../../message/parts.ts'
import type { EntityDefinition, EntityHandle, EntityHandlers } from '../definition/entity.ts'
import type { DueTimer, Order, Request } from '../run/request.ts'
import type { EntityRun } from '../run/run.ts'
import { EntityFollowing } from './follow.ts'

/** The type of any handle. The real type of a handle follows from the entity's definition. */
export type AnyHandle = EntityHandle<EntityHandlers<never>, EntityHandlers<never>>

export interface Caller {
  call(
    asked: Pick<Request, 'id' | 'handler' | 'input'> & {
      readonly due?: DueTimer
      readonly order?: Order
      readonly since?: WallMillis | undefined
      /** Called before the call goes to a program, which may then carry it out. */
      readonly placed?: (() => void) | undefined
    },
    options: CallOptions,
    run: EntityRun | undefined,
  ): Promise<unknown>
}

export type HandleMaker = (id: string, run?: EntityRun) => AnyHandle

type HandleType = new (maker: HandleType, caller: Caller, target: Target) => Handle

interface Target {
  readonly id: string
  readonly run: EntityRun | undefined
  readonly options: CallOptions
}

class Handle {
  readonly #maker: HandleType
  readonly #caller: Caller
  readonly #id: string
  readonly #run: EntityRun | undefined
  readonly #options: CallOptions

  constructor(maker: HandleType, caller: Caller, target: Target) {
    this.#maker = maker
    this.#caller = caller
    this.#id = target.id
    this.#run = target.run
    this.#options = target.options
  }

  with(options: CallOptions<Duration>): Handle {
    // Leave the signal out: if it has aborted, the calls reject, as those of maps do.
    refuseUnknownOptions('entity.with', options, CALL_OPTIONS)
    const { signal, timeout } = options
    checkSignal(signal)
    const call = callOf({
      ...checkedCall('entity.with', timeout === undefined ? {} : { timeout }, CALL_OPTIONS),
      ...(signal && { signal }),
    })
    return new this.#maker(this.#maker, this.#caller, { id: this.#id, run: this.#run, options: call })
  }

  static idOf(handle: Handle): string {
    return handle.#id
  }

  static send(handle: Handle, handler: string, input: readonly unknown[]): Promise<unknown> {
    return handle.#caller.call({ id: handle.#id, handler, input }, handle.#options, handle.#run)
  }
}

/**
 * Returns a function that makes handles of entities. All handles of a definition share one class, so that a handle
 * costs one small object.
 */
export function handleMaker(
  definition: EntityDefinition,
  caller: Caller & { readonly parts: MessageParts },
): HandleMaker {
  const { handlers, queries } = definition
  class EntityHandles extends Handle {}
  Reflect.set(EntityHandles.prototype, READING, (handle: Handle): OwnReading => {
    const [{ parts }, id] = [caller, Handle.idOf(handle)]
    const follow: OwnReading['follow'] = (client) => new EntityFollowing(parts, definition, id, client).run()
    return { parts, name: `entity ${definition.map} ${id}`, rules: definition, follow }
  })
  for (const name of [...Object.keys(handlers), ...Object.keys(queries)]) {
    const value = function (this: Handle, ...input: readonly unknown[]): Promise<unknown> {
      return Handle.send(this, name, input)
    }
    Object.defineProperty(EntityHandles.prototype, name, { value })
  }
  return (id, run) => new EntityHandles(EntityHandles, caller, { id, run, options: NO_OPTIONS }) as unknown as AnyHandle
}
