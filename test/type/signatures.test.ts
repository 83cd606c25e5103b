import { expectTypeOf, test } from 'vitest'
import {
  defineMap,
  defineQueue,
  defineWorkflow,
  type MapDefinition,
  type MapSchemaOptions,
  type QueueDefinition,
  type QueueOptions,
  type StandardSchema,
  type WorkflowDefinition,
} from '../../src/entry/index.ts'

test('the signatures for wrong calls keep the types that programs derive from the functions', () => {
  expectTypeOf<ReturnType<typeof defineMap>>().toEqualTypeOf<MapDefinition<unknown>>()
  expectTypeOf<ReturnType<typeof defineQueue>>().toEqualTypeOf<QueueDefinition<unknown>>()
  expectTypeOf<ReturnType<typeof defineWorkflow>>().toEqualTypeOf<WorkflowDefinition>()
  expectTypeOf<Parameters<typeof defineMap>[1]>().toEqualTypeOf<MapSchemaOptions<StandardSchema>>()
  expectTypeOf<[string, QueueOptions] | [string]>().toExtend<Parameters<typeof defineQueue>>()
  expectTypeOf<Parameters<typeof defineWorkflow>['length']>().toEqualTypeOf<2 | 3>()
  expectTypeOf<[string, () => Promise<void>]>().toExtend<Parameters<typeof defineWorkflow>>()
})

test('a queue refuses a schema that contradicts the type of its results', () => {
  // @ts-expect-error: the results are numbers
  const define = (result: StandardSchema<string>) => defineQueue<string, number>('sums', { result })
  expectTypeOf(define).toBeFunction()
})

test('options that may be of two kinds of maps do not compile', () => {
  const define = (
    options: { readonly consensus: 'paxos' } | { readonly consistency: 'eventual'; readonly merge: 'keep-both' },
  ) =>
    // @ts-expect-error: the kind of the map decides its type
    defineMap('users', options)
  expectTypeOf(define).toBeFunction()
})

test('options whose types depend on a condition do not compile', () => {
  const define = (input: StandardSchema<string> | undefined, values: 'json' | undefined) => [
    // @ts-expect-error: the input would be unchecked
    defineWorkflow('w', async (_, text) => text, { input }),
    // @ts-expect-error: the date may arrive as a string
    defineQueue<{ at: Date }>('q', { values }),
  ]
  expectTypeOf(define).toBeFunction()
})
