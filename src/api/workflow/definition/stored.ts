/** Declares the type of a value after a run has stored it. */

type Method = (...input: never[]) => unknown

/** The values that come back as they were. */
type Kept =
  | string
  | number
  | bigint
  | boolean
  | symbol
  | null
  | undefined
  | { setUTCMilliseconds(milliseconds: number): number }
  | RegExp
  | ArrayBuffer
  | ArrayBufferView

type Fields<Value> = { [Name in keyof Value]: Stored<Value[Name]> }

type Copy<Value> = Value extends Method
  ? never
  : Value extends ReadonlyMap<infer Key, infer Item>
    ? Value extends Map<Key, Item>
      ? Map<Key, Stored<Item>>
      : ReadonlyMap<Key, Stored<Item>>
    : Value extends ReadonlySet<infer Item>
      ? Value extends Set<Item>
        ? Set<Stored<Item>>
        : ReadonlySet<Stored<Item>>
      : Value extends readonly (infer Item)[]
        ? List<Value, Item>
        : Value extends object
          ? Instance<Value>
          : Value

/** An array, a tuple, or an array with further fields. */
type List<Value, Item> = Item[] extends Value
  ? Value extends unknown[]
    ? Stored<Item>[]
    : readonly Stored<Item>[]
  : Exclude<keyof Value, keyof unknown[] | `${number}`> extends never
    ? Fields<Value>
    : Stored<Item>[] & Value

/** An instance with private fields still fits a parameter of its class. */
type Instance<Value> = { [Name in keyof Value]: Value[Name] } extends Value ? Fields<Value> : Fields<Value> & Value

/** The same as `Result`. While `Value` is a type parameter, the compiler cannot choose, and accepts it everywhere. */
type Lenient<Value, Result> = [Result, ReturnType<JSON['parse']>][[Value] extends [never] ? 1 : 0]

/**
 * A value as it comes back from the history of a run. Its methods are gone, so they have the type `never`. A `Buffer`
 * is a `Uint8Array`. In generic code, `Stored<T>` fits wherever `T` does.
 */
export type Stored<Value> = Value extends Uint8Array & { readonly readUInt8: Method }
  ? Lenient<Value, Uint8Array>
  : Value extends Kept
    ? Value
    : Lenient<Value, Copy<Value>>
