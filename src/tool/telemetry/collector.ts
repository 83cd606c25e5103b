/** Sends telemetry to a collector by HTTP. */

import type { Environment } from '../../api/runtime/options.ts'
import type { Random } from '../../base/random.ts'
import type { Millis, TimePorts } from '../../base/time.ts'
import type { Outcome } from '../../telemetry/export/export-queue.ts'

export interface Collector {
  readonly url: string
  readonly headers: Readonly<Record<string, string>>
}

/** The ports of each exporter. */
export interface ExporterPorts extends TimePorts {
  readonly random: Random
  readonly environment: Environment
  warn(message: string, code: string): void
}

/**
 * How long collectors may delay the end of the process. Together with all else that must end then, this stays below a
 * second.
 */
export const LAST_EXPORT_MS: Millis = 500

/** The answers after which OTLP allows another attempt. */
const PASSING = new Set([429, 502, 503, 504])
const MAX_ANSWER_BYTES = 64 * 1024
const MAX_REASON = 200

/** Sends telemetry to a collector. Never rejects. `items` is how many items the body has. */
export async function post(collector: Collector, body: string, items: number, signal: AbortSignal): Promise<Outcome> {
  const { url, headers } = collector
  try {
    const response = await fetch(url, {
      method: 'POST',
      headers: { 'content-type': 'application/json', 'user-agent': 'troupe', ...headers },
      body,
      // Follow no redirection, because another server must not get the headers.
      redirect: 'manual',
      signal,
    })
    return outcomeOf(response, await readStart(response), items)
  } catch (error) {
    return { type: 'unavailable', reason: signal.aborted ? 'it does not answer' : reasonOf(error) }
  }
}

function outcomeOf(response: Response, answer: string, items: number): Outcome {
  const { ok, status, statusText } = response
  if (ok) return rejectedOf(answer)
  const reason = `it answers ${status} ${statusText} ${printable(answer)}`.trim()
  if (!PASSING.has(status)) return { type: 'done', lost: items, reason }
  const pauseMs = pauseOf(response.headers.get('retry-after'))
  return { type: 'unavailable', reason, ...(pauseMs !== undefined && { pauseMs }) }
}

/** Reads how many items an OTLP collector has refused: it says so in a successful answer. */
function rejectedOf(answer: string): Outcome {
  const [, count] = /"rejected(?:Spans|DataPoints|LogRecords)"\s*:\s*"?(\d+)/.exec(answer) ?? []
  const lost = Number(count ?? 0)
  return lost === 0 ? { type: 'done', lost } : { type: 'done', lost, reason: `it refuses some: ${printable(answer)}` }
}

/** Reads the pause that a collector asks for. The header has seconds, or a date, for which the usual pause is used. */
function pauseOf(header: string | null): Millis | undefined {
  return header !== null && /^\d{1,5}$/.test(header) ? Number(header) * 1000 : undefined
}

async function readStart(response: Response): Promise<string> {
  const decoder = new TextDecoder()
  let text = ''
  for await (const chunk of response.body ?? []) {
    text += decoder.decode(chunk, { stream: true })
    if (text.length > MAX_ANSWER_BYTES) break
  }
  return text
}

function printable(text: string): string {
  return text
    .replaceAll(/[^\x20-\x7e]+/g, ' ')
    .trim()
    .slice(0, MAX_REASON)
}

/** The reason of an error of `fetch`, which hides it in the cause. */
function reasonOf(error: unknown): string {
  const cause = error instanceof Error && error.cause instanceof Error ? error.cause : error
  if (!(cause instanceof Error)) return String(cause)
  return cause.message === '' && 'code' in cause ? String(cause.code) : cause.message
}
