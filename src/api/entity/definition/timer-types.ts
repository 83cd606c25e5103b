/** The types by which the compiler checks the timers that handlers set. */

import type { EntitySelf, TimerOptions } from './entity.ts'

/**
 * `unknown` if a timer can call this handler with this input. Otherwise the type has a property whose name explains the
 * mistake. A name or an input whose type says too little, such as `string` or `unknown[]`, fits.
 */
export type TimerFit<Handlers, Name extends string, Input extends readonly unknown[]> =
  Record<never, never> extends Record<Name, true>
    ? unknown
    : Name extends `${Extract<keyof Handlers, string | number>}`
      ? Handlers[Name & keyof Handlers] extends (self: never, ...input: infer Needed) => unknown
        ? true extends InputFit<Input, Needed>
          ? unknown
          : Record<`the handler ${Name} needs another input`, Needed>
        : unknown
      : Record<`the entity has no handler ${Name}`, never>

/** Whether arguments may fit these parameters. An argument fits if it has the type of its parameter, or a wider one. */
export type InputFit<
  Input extends readonly unknown[],
  Needed extends readonly unknown[],
> = number extends Input['length']
  ? true
  : Needed extends readonly []
    ? true
    : Input extends readonly [infer First, ...infer Others]
      ? [First] extends [DeepReadonly<Needed[0]>]
        ? InputFit<Others, Needed extends readonly [unknown?, ...infer Rest] ? Rest : Needed>
        : [Needed[0]] extends [First]
          ? true
          : false
      : [] extends Needed
        ? true
        : undefined extends Needed[0]
          ? true
          : Input extends readonly []
            ? false
            : true

/** A type with read-only properties and arrays at each depth, as the compiler infers it for the input of a timer. */
export type DeepReadonly<Value> = Value extends (...input: never[]) => unknown
  ? Value
  : Value extends object
    ? { readonly [Name in keyof Value]: DeepReadonly<Value[Name]> }
    : Value

/** The `self` of a handler in {@link defineEntity}, which knows the handlers that timers can call. */
export interface DefinedSelf<State, Event, Handlers> extends EntitySelf<State, Event> {
  /**
   * Sets a timer, which survives restarts and moves. The new timer replaces an earlier one of this name. The compiler
   * checks the name of the handler. It also checks `input` if that handler declares the type of its `self`.
   *
   * @example
   * self.setTimer('remind', { delay: '1h' })
   */
  setTimer<const Name extends string, const Handler extends string = Name, const Input extends readonly unknown[] = []>(
    name: Name,
    options: Omit<TimerOptions, 'handler' | 'input'> & { readonly handler?: Handler; readonly input?: Input } & NoInfer<
        TimerFit<Handlers, Handler, Input>
      >,
  ): void
}
