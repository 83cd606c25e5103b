/** Declares the type of a value after a run has stored it. */

/**
 * A value as it comes back from the history of a run. Its methods are gone, so they have the type `never`. A `Buffer`
 * is a `Uint8Array`. In generic code, `Stored<T>` fits wherever `T` does.
 */
export type Stored<Value> = Value extends string | number | bigint | boolean | symbol | null | undefined
  ? Value
  : // This is always the first member. For a type parameter, the compiler cannot choose, and accepts it everywhere.
    [Value extends object ? StoredObject<Value> : Value, ReturnType<JSON['parse']>][[Value] extends [never] ? 1 : 0]

/** The part of {@link Stored} for objects. */
export type StoredObject<Value> = Value extends Uint8Array & { readUInt8(): number }
  ? Uint8Array
  : Value extends { setUTCMilliseconds(milliseconds: number): number } | RegExp | ArrayBuffer | ArrayBufferView
    ? Value
    : Value extends (...input: never[]) => unknown
      ? never
      : Value extends ReadonlyMap<infer Key, infer Item>
        ? Map<Key, Stored<Item>>
        : Value extends ReadonlySet<infer Item>
          ? Set<Stored<Item>>
          : Value extends readonly (infer Item)[]
            ? StoredArray<Value, Item>
            : // An instance with private fields still fits a parameter of its class.
              { [Name in keyof Value]: Stored<Value[Name]> } & ({ [Name in keyof Value]: Value[Name] } extends Value
                ? unknown
                : Value)

/** The part of {@link Stored} for arrays, tuples, and arrays with further fields. */
export type StoredArray<Value, Item> = Item[] extends Value
  ? Value extends unknown[]
    ? Stored<Item>[]
    : readonly Stored<Item>[]
  : Exclude<keyof Value, keyof unknown[] | `${number}`> extends never
    ? { [Name in keyof Value]: Stored<Value[Name]> }
    : Stored<Item>[] & Value
