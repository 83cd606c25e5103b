/** Reads the headers that an OTLP collector needs from the variables that OpenTelemetry has defined for them. */

type Variables = Readonly<Record<string, string | undefined>>

/**
 * Returns the headers for one kind of telemetry: those for all kinds, and those for this kind, which take precedence.
 */
export function otlpHeaders(
  variables: Variables,
  signal: 'TRACES' | 'METRICS' | 'LOGS',
): Readonly<Record<string, string>> {
  return {
    ...readHeaders(variables.OTEL_EXPORTER_OTLP_HEADERS),
    ...readHeaders(variables[`OTEL_EXPORTER_OTLP_${signal}_HEADERS`]),
  }
}

/** Reads headers such as `name=value,name=value`, with special characters encoded as in a URL. */
function readHeaders(text = ''): Readonly<Record<string, string>> {
  const pairs = text.split(',').map((pair) => /^\s*([!#$%&'*+.^_`|~\w-]+)\s*=\s*(.*?)\s*$/.exec(pair))
  return Object.fromEntries(pairs.flatMap((pair) => (pair === null ? [] : [[pair[1]?.toLowerCase(), decode(pair[2])]])))
}

function decode(text = ''): string {
  try {
    return decodeURIComponent(text)
  } catch {
    return text
  }
}
