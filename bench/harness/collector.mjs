/** Receives the traces that nodes export over OTLP, and only counts their spans. */

import { once } from 'node:events'
import { createServer } from 'node:http'
import { text } from 'node:stream/consumers'

/**
 * Starts a collector in this process. It prints its count when the process ends.
 * @param {string} ratio the part of all traces that nodes export
 * @returns {Promise<Record<string, string>>} the environment of these nodes
 */
export async function startCollector(ratio) {
  let spans = 0
  const server = createServer((request, response) => {
    void text(request)
      .catch(() => '')
      .then((body) => {
        spans += body.split('"spanId"').length - 1
        response.end('{}')
      })
  })
  await once(server.listen(0, '127.0.0.1').unref(), 'listening')
  process.once('exit', () => console.error(`The nodes exported ${spans} spans.`))
  const { port } = /** @type {import('node:net').AddressInfo} */ (server.address())
  return {
    TROUPE_OTLP: `http://127.0.0.1:${port}`,
    OTEL_TRACES_SAMPLER: 'traceidratio',
    OTEL_TRACES_SAMPLER_ARG: ratio,
  }
}
