/** Shows fields that change the address, and so the list below them. */

import type { VNode } from 'preact'
import { useEffect, useRef, useState } from 'preact/hooks'
import { address, changeList } from '../address.ts'
import { type Roster, roster, useEntry } from '../roster.ts'
import { fieldTime, timeOfField } from '../time.ts'

interface FilterProps {
  /** The name of the parameter in the address. */
  readonly name: string
  readonly label: string
}

const PAUSE_MS = 200

/** The problems of the filters on the page. A list ignores such a filter, so no action may use the list's selection. */
export const badFilters: Roster = roster()

/** A text field. The key `/` moves the focus into the first one of a page. */
export function Filter({ name, label, problem }: FilterProps & { readonly problem?: string | false }): VNode {
  const field = useRef<HTMLInputElement>(null)
  const timer = useRef<ReturnType<typeof setTimeout>>(undefined)
  const given = address.value.query.get(name) ?? ''
  useEffect(() => {
    if (field.current !== null && document.activeElement !== field.current) field.current.value = given
  }, [given])
  const apply = (): void => {
    // The field is gone if the user has left its page during the pause.
    if (field.current !== null && timer.current !== undefined) changeList({ [name]: field.current.value })
    clearTimeout(timer.current)
    timer.current = undefined
  }
  const changed = (): void => {
    clearTimeout(timer.current)
    timer.current = setTimeout(apply, PAUSE_MS)
  }
  // Apply the text when the focus leaves, so that the button which takes it acts on what the field shows.
  return (
    <>
      <label class="field">
        {label}
        <input
          ref={field}
          type="search"
          data-filter
          defaultValue={given}
          spellcheck={false}
          aria-invalid={Boolean(problem)}
          onInput={changed}
          onBlur={apply}
        />
      </label>
      <Problem text={problem} />
    </>
  )
}

function Problem({ text }: { readonly text: string | false | undefined }): VNode | null {
  useEntry(badFilters, text)
  return text ? (
    <p class="bad wrong" role="alert">
      {text}
    </p>
  ) : null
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
  const [isBad, setIsBad] = useState(false)
  // A half-filled field has no value, and so reports no change.
  const check = (): void => {
    const { value = '', validity } = field.current ?? {}
    setIsBad(validity?.badInput === true || (value !== '' && timeOfField(value) === undefined))
  }
  useEffect(() => {
    if (field.current !== null && document.activeElement !== field.current) field.current.value = given
    check()
  }, [given])
  return (
    <>
      <label class="field">
        {label}
        <input
          ref={field}
          type="datetime-local"
          aria-invalid={isBad}
          onChange={({ currentTarget }) => {
            changeList({ [name]: timeOfField(currentTarget.value) })
            check()
          }}
          onKeyUp={check}
          onBlur={check}
        />
      </label>
      <Problem text={isBad && `“${label}” needs a whole date after 1970, with its time. Complete it, or clear it.`} />
    </>
  )
}
