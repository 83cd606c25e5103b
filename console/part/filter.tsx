/** Shows fields that change the address, and so the list below them. */

import type { VNode } from 'preact'
import { useEffect, useRef } from 'preact/hooks'
import { address, changeList } from '../address.ts'
import { fieldTime, timeOfField } from '../time.ts'

interface FilterProps {
  /** The name of the parameter in the address. */
  readonly name: string
  readonly label: string
}

const PAUSE_MS = 200

/** A text field. The key `/` moves the focus into the first one of a page. */
export function Filter({ name, label }: FilterProps): VNode {
  const field = useRef<HTMLInputElement>(null)
  const timer = useRef<ReturnType<typeof setTimeout>>(undefined)
  const given = address.value.query.get(name) ?? ''
  useEffect(() => {
    if (field.current !== null && document.activeElement !== field.current) field.current.value = given
  }, [given])
  const changed = (value: string): void => {
    clearTimeout(timer.current)
    timer.current = setTimeout(() => {
      // The field is gone if the user has left its page during the pause.
      if (field.current !== null) changeList({ [name]: value })
    }, PAUSE_MS)
  }
  return (
    <label class="field">
      {label}
      <input
        ref={field}
        type="search"
        data-filter
        defaultValue={given}
        spellcheck={false}
        onInput={(event) => changed(event.currentTarget.value)}
      />
    </label>
  )
}

interface ChoiceProps extends FilterProps {
  /** The values of the parameter with their texts. */
  readonly choices: readonly (readonly [value: string, text: string])[]
  /** The value when the address lacks the parameter. Default: the first one. */
  readonly usual?: string
}

/** Shows a row of choices, of which one is selected. */
export function Choice({ name, label, choices, usual = choices[0]?.[0] ?? '' }: ChoiceProps): VNode {
  const chosen = address.value.query.get(name) ?? usual
  return (
    <fieldset class="choice">
      <legend>{label}</legend>
      {choices.map(([value, text]) => (
        <label key={value}>
          <input
            type="radio"
            name={name}
            checked={value === chosen}
            onChange={() => changeList({ [name]: value === usual ? undefined : value })}
          />
          <span>{text}</span>
        </label>
      ))}
    </fieldset>
  )
}

/** Shows choices that are too many for a row. */
export function Menu({ name, label, choices }: ChoiceProps): VNode {
  return (
    <label class="field">
      {label}
      <select
        value={address.value.query.get(name) ?? ''}
        onChange={(event) => changeList({ [name]: event.currentTarget.value })}
      >
        {choices.map(([value, text]) => (
          <option key={value} value={value}>
            {text}
          </option>
        ))}
      </select>
    </label>
  )
}

/** A field for a time in the chosen zone. The address has it in milliseconds since 1970, so a link fits every zone. */
export function TimeFilter({ name, label }: FilterProps): VNode {
  const field = useRef<HTMLInputElement>(null)
  const given = fieldTime(Number(address.value.query.get(name) ?? Number.NaN))
  useEffect(() => {
    if (field.current !== null && document.activeElement !== field.current) field.current.value = given
  }, [given])
  return (
    <label class="field">
      {label}
      <input
        ref={field}
        type="datetime-local"
        onChange={(event) => changeList({ [name]: timeOfField(event.currentTarget.value) })}
      />
    </label>
  )
}
