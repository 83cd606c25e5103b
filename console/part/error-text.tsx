/** Shows an error of the application: whole, or as one line of a list. */

import type { VNode } from 'preact'
import type { MessageItem } from '../../src/tool/server/schema/answer/queues.ts'
import type { RunEventItem } from '../../src/tool/server/schema/answer/workflows.ts'

type FailureRecord = NonNullable<RunEventItem['error']>

export function ErrorText({ error }: { readonly error: FailureRecord | MessageItem['error'] }): VNode {
  const { name, message, code, status, stack, causes = [], errors = [], issues } = error as FailureRecord
  const lines = [
    `${name}: ${message}`,
    code === undefined ? [] : `Code: ${code}`,
    status === undefined ? [] : `Status: ${status}`,
    causes.map((cause) => `Caused by ${cause}`),
    errors,
    issues === undefined ? [] : JSON.stringify(issues, null, 2),
  ]
  const frames = stack?.match(/(?<=^ +)at .*/gm)
  return (
    <>
      <pre class="value">{lines.flat().join('\n')}</pre>
      {frames && <pre class="value stack">{frames.join('\n')}</pre>}
    </>
  )
}

/** Shows only the class and the code of an error until the user asks for its text. */
export function ErrorLine({ errorKind, error }: Pick<MessageItem, 'errorKind'> & { readonly error?: unknown }): VNode {
  if (error === undefined) return errorKind === undefined ? <span class="none">–</span> : <span>{errorKind}</span>
  const { name, message } = error as FailureRecord
  return (
    <span title={message}>
      {name}: {message} <small class="code">{codesOf(error as FailureRecord)}</small>
    </span>
  )
}

export function codesOf({ code, causeCode, status }: FailureRecord): string {
  return [...new Set([code ?? [], causeCode ?? [], status ?? []].flat().map(String))].join(' ')
}
