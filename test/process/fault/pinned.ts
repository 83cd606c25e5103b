/**
 * Calls that stay with one node, through its HTTP API. The client library would go to another node when that one is cut
 * off or suspended.
 */

import type { ClusterOptions, ProcessCluster } from '../cluster.ts'
import { freePorts, troupe } from '../os-process.ts'
import type { Stage } from '../stage.ts'

const SECRET = 'the secret of an examined cluster, 32 bytes'

export interface Answer {
  readonly status: number
  readonly value?: unknown
  readonly error?: { readonly code: string; readonly outcome: string }
}

export class PinnedCalls {
  readonly #urls: ReadonlyMap<string, string>
  readonly #headers: Readonly<Record<string, string>>

  private constructor(urls: ReadonlyMap<string, string>, token: string) {
    this.#urls = urls
    this.#headers = { authorization: `Bearer ${token}`, 'content-type': 'application/json' }
  }

  /** Starts a cluster whose nodes answer such calls. */
  static async start(stage: Stage, options: ClusterOptions = {}): Promise<[ProcessCluster, PinnedCalls]> {
    const ports = await freePorts(options.size ?? 3)
    const urls = new Map(ports.map((port, at) => [`n${at + 1}`, `127.0.0.1:${port}`]))
    const cluster = await stage.cluster({
      ...options,
      environmentOf: (name) => ({ TROUPE_SECRET: SECRET, TROUPE_HTTP: urls.get(name) ?? '' }),
      client: { secret: SECRET },
    })
    const { stdout } = await troupe(['token'], { TROUPE_SECRET: SECRET })
    return [cluster, new PinnedCalls(urls, stdout.trim())]
  }

  get(node: string, map: string, key: string): Promise<Answer> {
    return this.#call(node, `map=${map}&key=${key}`, {})
  }

  set(node: string, map: string, key: string, value: string): Promise<Answer> {
    return this.#call(node, `map=${map}&key=${key}`, { method: 'PUT', body: JSON.stringify(value) })
  }

  async #call(node: string, query: string, options: RequestInit): Promise<Answer> {
    const response = await fetch(`http://${this.#urls.get(node)}/api/value?${query}`, {
      ...options,
      headers: this.#headers,
    })
    return { status: response.status, ...((await response.json()) as object) }
  }
}
