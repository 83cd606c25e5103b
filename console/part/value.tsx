/** Shows values of the application as text, whatever they contain. */

import type { VNode } from 'preact'
import { useMemo, useState } from 'preact/hooks'
import type { JsonValue } from '../../src/tool/server/schema/answer/basic.ts'
import { jsonText } from '../json.ts'
import { bytes, count } from '../number.ts'

/** How much of a value is shown at first. A browser needs seconds to lay out a megabyte. */
const FIRST_CHARACTERS = 20_000
/** How much of a value a list asks for. */
export const LINE_CHARACTERS = 300

export function Value({ value }: { readonly value: JsonValue | undefined }): VNode {
  const text = useMemo(() => (value === undefined ? 'none' : jsonText(value, 2)), [value])
  const [isWhole, setIsWhole] = useState(false)
  const isLong = text.length > FIRST_CHARACTERS
  return (
    <>
      <pre class="value">{isLong && !isWhole ? `${text.slice(0, FIRST_CHARACTERS)}…` : text}</pre>
      {isLong && (
        <p class="pages">
          <button type="button" aria-pressed={isWhole} onClick={() => setIsWhole(!isWhole)}>
            Show all {count(text.length)} characters
          </button>
        </p>
      )}
    </>
  )
}

interface LineProps {
  readonly value?: JsonValue | undefined
  readonly valueStart?: string | undefined
  readonly valueBytes?: number
}

/** Shows a value, or the beginning that the server has sent of it, as one line of a list. */
export function ValueLine({ value, valueStart, valueBytes }: LineProps): VNode {
  if (valueBytes !== undefined) return <span class="none">{bytes(valueBytes)}</span>
  const text = valueStart === undefined ? jsonText(value).slice(0, LINE_CHARACTERS) : `${valueStart}…`
  if (text === '') return <span class="none">–</span>
  return (
    <span class="code excerpt" title={text}>
      {text}
    </span>
  )
}
