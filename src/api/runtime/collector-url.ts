import { badArgument, invalidArgument } from '../../base/argument.ts'

/**
 * Returns the URL without the path of `route`, with which people often give it.
 *
 * @param example a URL for the error
 */
export function parseCollector(raw: unknown, name: string, { example, route, secrets }: CollectorForm): string {
  const text = typeof raw === 'string' ? raw : ''
  const url = URL.canParse(text) ? new URL(text) : undefined
  if (url === undefined || !/^https?:$/.test(url.protocol)) throw badArgument(name, `a URL such as ${example}`, raw)
  if (url.username !== '' || url.password !== '' || url.search !== '' || url.hash !== '') {
    // This error does not show the URL, because errors are logged.
    throw invalidArgument(`\`${name}\` must be a URL without a password, a query or a fragment: ${secrets}`)
  }
  const path = url.pathname.replace(/\/+$/, '')
  return url.origin + (path.endsWith(route) ? path.slice(0, -route.length) : path)
}

export interface CollectorForm {
  readonly example: string
  readonly route: string
  /** The better place for a password, which an error names. */
  readonly secrets: string
}

export const OTLP: CollectorForm = {
  example: 'http://localhost:4318',
  route: '/v1/traces',
  secrets: 'put secrets into the variable OTEL_EXPORTER_OTLP_HEADERS',
}
export const ZIPKIN: CollectorForm = {
  example: 'http://localhost:9411',
  route: '/api/v2/spans',
  secrets: 'if Zipkin needs a password, use `otlp` and an OpenTelemetry Collector that forwards the traces',
}
