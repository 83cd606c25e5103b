/** Recognizes a failed handshake of TLS, which drivers report as `UNREACHABLE`. */

/** For the messages of Node and OpenSSL about a failed handshake, the remedy. */
const TLS_REMEDIES: readonly (readonly [pattern: RegExp, remedy: string])[] = [
  [
    /self.signed certificate|unable to (verify the first|get( local)? issuer) certificate/,
    'Node does not trust the certificate of the server, so pass the certificate of its authority as `tls.ca`',
  ],
  [/does not match certificate/, 'connect by a name that the certificate has, or set `tls.servername`'],
  [/certificate (has expired|is not yet valid)/, 'renew the certificate of the server, or check the clock'],
  [
    /alert (certificate (required|expired|unknown)|bad certificate|unknown ca)/,
    'the server needs a certificate of this program that it trusts, so check `tls.cert` and `tls.key`',
  ],
  [
    /wrong version number|packet length too long|does not support 'tls'/,
    'the server does not speak TLS at this port, so check the address',
  ],
]

/** Returns the remedy for a connection that has failed in the handshake of TLS; undefined for other failures. */
export function tlsRemedy(message: string): string | undefined {
  return TLS_REMEDIES.find(([pattern]) => pattern.test(message))?.[1]
}
