/** A field of a dialog. It says what is wrong with its text. */

import type { VNode } from 'preact'

export interface Asked {
  readonly label: string
  readonly name: string
  readonly isLong?: boolean
  /** Says what is wrong with a text; undefined if it is valid. Default: the text must not be empty. */
  readonly check?: (text: string) => string | undefined
  /** The text with which the field begins. */
  readonly first?: string | undefined
}

export function problemOf({ check = matching(/./s, 'Fill in this field.') }: Asked, text = ''): string | undefined {
  return check(text)
}

export function matching(pattern: RegExp, problem: string): NonNullable<Asked['check']> {
  return (text) => (pattern.test(text) ? undefined : problem)
}

/** Lets a field stay empty. */
export function optional(check?: Asked['check']): NonNullable<Asked['check']> {
  return (text) => (text.trim() === '' ? undefined : check?.(text))
}

interface FieldProps {
  readonly asked: Asked
  readonly text: string
  readonly change: (text: string) => void
}

export function Field({ asked, text, change }: FieldProps): VNode {
  const Control = asked.isLong ? 'textarea' : 'input'
  const id = `asked-${asked.name}`
  const problem = problemOf(asked, text)
  return (
    <div class="typed">
      <label htmlFor={id}>{asked.label}</label>
      <Control
        id={id}
        value={text}
        autocomplete="off"
        spellcheck={false}
        aria-invalid={problem !== undefined}
        aria-describedby={`${id}-problem`}
        onInput={(event: Event) => change((event.currentTarget as HTMLInputElement).value)}
      />
      {problem !== undefined && (
        <p id={`${id}-problem`} class={text === '' ? 'note' : 'note bad'}>
          {problem}
        </p>
      )}
    </div>
  )
}
