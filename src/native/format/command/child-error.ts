/** Builds the error of a flow whose child has died. */

const TEXT_LIMIT = 256

export interface DeadChild {
  readonly shard: number
  readonly queue: string
  /** The number of the child message in its shard. */
  readonly id: number
  readonly death: string | undefined
  /** The record of the child's last error, as `api/message/failure-record.ts` encodes it; empty if there is none. */
  readonly error: Uint8Array
}

/** The failure record of a flow, which names the dead child and its last error. */
export function deadChildError({ shard, queue, id, death, error }: DeadChild): Uint8Array {
  const child = `its child ${shard}.${id} of queue '${queue}' is a dead letter (${death})`
  const cause = textOf(error)
  const message = cause === '' ? child : `${child}: ${cause}`
  return new TextEncoder().encode(JSON.stringify({ name: 'DeadChild', code: 'DEAD_LETTER', message }))
}

function textOf(error: Uint8Array): string {
  const text = new TextDecoder().decode(error)
  try {
    const { name, message }: Record<string, unknown> = JSON.parse(text)
    if (typeof name === 'string' && typeof message === 'string') return `${name}: ${message}`.slice(0, TEXT_LIMIT)
  } catch {
    // Keep the text if it is no JSON, because other drivers and programs also write errors of children.
  }
  return text.slice(0, TEXT_LIMIT)
}
