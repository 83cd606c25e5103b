/** Turns the methods of providers and controllers into workers. */

import { ContextIdFactory, type DiscoveryService, type ModuleRef } from '@nestjs/core'
import { checkDefinition } from '../../api/data/name.ts'
import type { QueueDefinition } from '../../api/message/queue.ts'
import type { Handler, WorkOptions } from '../../api/message/worker/handler.ts'
import { required } from '../../base/assert.ts'

/** A method that `@Work` has marked. */
interface WorkMetadata {
  readonly owner: object
  readonly method: string | symbol
  readonly queue: QueueDefinition<unknown, never>
  readonly options: WorkOptions | undefined
}

/** The decorator of a method that takes the messages of a queue. */
export type WorkDecorator<Value> = <Method extends Handler<Value>>(
  target: object,
  method: string | symbol,
  descriptor: TypedPropertyDescriptor<Method>,
) => void

type Methods = Readonly<Record<string | symbol, Handler<unknown>>>

/** The metadata is on the prototype, so it survives decorators that wrap the method, and subclasses inherit it. */
const METADATA = Symbol.for('troupe.work')

/**
 * Makes a method of a provider or controller a worker of a queue. The worker starts after all `onModuleInit` hooks. A
 * provider with the scope of a request is created for each message, which is its `REQUEST`.
 */
export function Work<Value, Input>(
  queue: QueueDefinition<Value, Input>,
  options?: WorkOptions<Value>,
): WorkDecorator<Value> {
  checkDefinition('queue', queue, 'queue')
  return (owner, method) => {
    const others = metadataOf(owner).filter((work) => work.method !== method || work.owner === owner)
    Object.defineProperty(owner, METADATA, {
      value: [...others, { owner, method, queue, options }],
      configurable: true,
    })
  }
}

export function findHandlers(
  discovery: DiscoveryService,
  modules: ModuleRef,
): readonly (WorkMetadata & { readonly handler: Handler<unknown> })[] {
  const wrappers = [...discovery.getProviders(), ...discovery.getControllers()].filter(({ isAlias }) => !isAlias)
  return wrappers.flatMap((wrapper) => {
    const instance: Methods | undefined = wrapper.instance
    const isShared = wrapper.isDependencyTreeStatic() && !wrapper.isTransient
    const create = (message: unknown): Promise<Methods> => {
      const context = ContextIdFactory.create()
      modules.registerRequestByContextId(message, context)
      return modules.resolve(wrapper.token, context, { strict: false })
    }
    return metadataOf(Object.getPrototypeOf(instance ?? {})).map((work) => {
      const handler: Handler<unknown> = async (message, context) => {
        const self = isShared ? instance : await create(message)
        return required(self?.[work.method], 'the method of a worker').call(self, message, context)
      }
      return { ...work, handler }
    })
  })
}

function metadataOf(prototype: object | null): readonly WorkMetadata[] {
  return (prototype as { readonly [METADATA]?: readonly WorkMetadata[] } | null)?.[METADATA] ?? []
}
