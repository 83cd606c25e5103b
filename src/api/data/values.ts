/** The option `values` of definitions, its types, and the warning of lost content. */

import { checkChoice } from '../../base/argument.ts'
import { ValueCodec } from '../../base/value/codec.ts'
import { LossCheck } from '../../base/value/loss-check.ts'
import type { StandIns } from '../../base/value/value-table.ts'
import type { Log } from '../../telemetry/log/log.ts'

/** The option of a definition that chooses the rules for its values. */
export interface ValuesOption<Choice = 'json'> {
  /**
   * `'json'`: values arrive as from `JSON.parse(JSON.stringify(value))`. So `toJSON` is called, and a date becomes a
   * string. A schema checks the result. By default, values arrive as structured clone copies them.
   */
  readonly values?: Choice
}

/** Options of a definition that has JSON's rules and no schema. */
export interface JsonOptions extends Required<ValuesOption> {
  readonly schema?: undefined
}

/** A value as it comes back from JSON. */
export type Jsonified<Value> = unknown extends Value
  ? Value
  : Value extends { toJSON(): infer Json }
    ? JsonifiedParts<Json>
    : JsonifiedParts<Value>

/** The part of {@link Jsonified} that follows `toJSON`. */
export type JsonifiedParts<Value> = Value extends string | number | boolean
  ? Value
  : Value extends bigint
    ? never
    : Value extends symbol | ((...input: never[]) => unknown)
      ? undefined
      : Value extends readonly unknown[]
        ? Value[number][] extends Value
          ? JsonifiedItem<Value[number]>[]
          : { [At in keyof Value]: JsonifiedItem<Value[At]> }
        : Value extends ReadonlyMap<unknown, unknown> | ReadonlySet<unknown> | RegExp | ArrayBuffer
          ? Record<never, never>
          : Value extends ArrayBufferView
            ? Record<string, number>
            : Value extends object
              ? { [Name in keyof Value as Exclude<Name, symbol>]: Jsonified<Value[Name]> }
              : Value

/** The part of {@link Jsonified} for the items of arrays. */
export type JsonifiedItem<Item> = Item extends undefined ? null : Jsonified<Item>

/** A value after the rules of its definition. */
export type AfterRules<Value, Rules> = Rules extends 'json' ? Jsonified<Value> : Value

/** Allows anything, unless the rules are JSON's and would change `Value`. Then it explains the compiler's error. */
export type JsonFitting<Value, Rules = 'json'> = Rules extends 'json'
  ? [Jsonified<Value>] extends [Value]
    ? unknown
    : { readonly error: 'declare the types as they come back from JSON, such as a string for a date' }
  : unknown

export function checkedValues({ values }: ValuesOption<unknown>): ValuesOption {
  if (values === undefined) return {}
  checkChoice('values', values, ['json'])
  return { values: 'json' }
}

/** Returns a codec for the values of an application. */
export function codecOf(log?: Log, standIns?: StandIns, limit?: number): ValueCodec {
  const losses = new LossCheck((message) =>
    log?.add({ level: 'warn', module: 'program', code: 'CONTENT_DROPPED', message }),
  )
  return new ValueCodec(standIns, limit, { losses })
}
