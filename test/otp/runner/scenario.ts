/** The format of the scenarios in `test/otp`, which its README describes. */

/** A value of Erlang: a word such as `normal`, or a tuple such as `['shutdown', 'x']`. */
export type Term = string | readonly Term[]
/** An action with its arguments, such as `['sleep', 100]`. */
export type Action = readonly [name: string, ...given: (string | number | Term)[]]

export interface MachineRule {
  readonly in: string
  readonly on: string
  readonly to?: string
  readonly repeat?: boolean
  readonly actions?: readonly Action[]
}

export interface ProcessSpec {
  readonly id: string
  readonly kind?: 'plain' | 'machine' | 'supervisor' | 'dynamic' | 'registry'
  readonly name?: string
  readonly via?: readonly [registry: string, key: string]
  readonly traps?: boolean
  readonly restart?: 'permanent' | 'transient' | 'temporary'
  readonly shutdown?: number | 'brutal_kill' | 'infinity'
  readonly significant?: boolean
  readonly starts?: readonly (string | readonly ['stop', Term])[]
  readonly first?: readonly ['continue', string]
  readonly on?: Readonly<Record<string, readonly Action[]>>
  readonly ending?: number | 'infinity'
  readonly keeps?: boolean
  readonly strategy?: string
  readonly intensity?: number
  readonly period?: number
  readonly auto_shutdown?: string
  readonly children?: readonly ProcessSpec[]
  readonly max_children?: number
  readonly keys?: 'unique' | 'duplicate'
  readonly state?: string
  readonly rules?: readonly MachineRule[]
}

/** The process that a step is for: an id, a registered name, or a key in a registry. */
export type Address = string | { readonly name: string } | { readonly via: readonly [string, string] }

export interface Step {
  readonly do: string
  readonly by?: string
  readonly to?: Address
  readonly of?: string
  readonly id?: string
  readonly reason?: Term
  readonly text?: string | readonly string[]
  readonly timeout?: number | 'infinity'
  readonly wait?: number
  readonly background?: boolean
  readonly uncaught?: boolean
  readonly silent?: boolean
  readonly flush?: boolean
  readonly linked?: boolean
  readonly process?: ProcessSpec
  readonly child?: ProcessSpec
  readonly name?: string
  readonly registry?: string
  readonly key?: string
  readonly value?: string
}

export interface Scenario {
  readonly id: string
  readonly title: string
  readonly processes: readonly ProcessSpec[]
  readonly steps: readonly Step[]
  readonly unordered?: readonly (readonly string[])[]
}
