/** Shows values of the application as text, whatever they contain. */

import type { VNode } from 'preact'
import type { JsonValue } from '../../src/tool/server/schema/answer.ts'

export function Value({ value }: { readonly value: JsonValue | undefined }): VNode {
  return <pre class="value">{value === undefined ? 'none' : JSON.stringify(value, null, 2)}</pre>
}
