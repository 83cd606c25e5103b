/** Planted bugs in certificates and secrets: who may connect, and what happens when they change. */

const TLS = 'test/unit/platform/network/tls.test.ts'
const CREDENTIALS = 'test/unit/platform/network/credentials.test.ts'
const HANDSHAKE = 'test/unit/native/format/wire/handshake.test.ts'

export const CREDENTIAL_CANARIES = [
  {
    name: 'accept a certificate of any authority',
    file: 'platform/network/certificate.js',
    find: 'if (!socket.authorized)',
    replace: 'if (socket.destroyed)',
    suite: TLS,
  },
  {
    name: 'accept the certificate of a client for a node',
    file: 'platform/network/certificate.js',
    find: 'keyUsage?.includes(SERVER_PURPOSE) ?? true',
    replace: 'keyUsage !== null',
    suite: TLS,
  },
  {
    name: 'accept the certificate of another host',
    file: 'platform/network/certificate.js',
    find: 'names(certificate, host) || ',
    replace: 'host !== "" || ',
    suite: TLS,
  },
  {
    name: 'combine a new certificate with the old key',
    file: 'platform/network/certificate.js',
    find: '.checkPrivateKey(parseKey(key, files)) !== true',
    replace: '.checkPrivateKey(parseKey(key, files)) === undefined',
    suite: CREDENTIALS,
  },
  {
    name: 'use a new certificate only after a restart',
    file: 'platform/network/tls.js',
    find: 'this.#server.setSecureContext(optionsOf(certificates));',
    replace: '',
    suite: TLS,
  },
  {
    name: 'keep connections whose authority was removed',
    file: 'platform/network/credentials.js',
    find: 'isOtherAuthority || secret !== this.secrets[0]',
    replace: 'secret !== this.secrets[0]',
    suite: TLS,
  },
  {
    name: 'keep connections with a secret that was removed',
    file: 'platform/network/credentials.js',
    find: 'isOtherAuthority || secret !== this.secrets[0]',
    replace: 'isOtherAuthority',
    suite: TLS,
  },
  {
    name: 'agree on the former secret although both sides have the new one',
    file: 'native/format/wire/handshake.js',
    find: '[settings.secret, settings.formerSecret]',
    replace: '[settings.formerSecret, settings.secret]',
    suite: HANDSHAKE,
  },
  {
    name: 'prove only the new secret while the other side has the former one',
    file: 'native/format/wire/handshake.js',
    find: 'for (const secret of secrets)',
    replace: 'for (const secret of secrets.slice(0, 1))',
    suite: HANDSHAKE,
  },
]
