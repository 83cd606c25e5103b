/** Reads the file of the option `secretFile`: the secret of the cluster, and below it the former one while it changes. */

import { readFileSync } from 'node:fs'
import { readFile } from 'node:fs/promises'
import { LEAST_SECRET_BYTES } from '../../api/runtime/option-value.ts'
import type { Settings } from '../../api/runtime/options.ts'
import { messageOf, TroupeError } from '../../base/error.ts'
import { decodeText, markedEncoding } from '../../base/value/encoding.ts'

const MOST_SECRETS = 2
/** A `#` that begins a word, a ruler, or another language's mark before words. Base64 can begin with `//`. */
const COMMENT = /(^|\s)#|[;/*=-]{16}|^\s*(;|\/[/*]|--|<!--|::|rem\s).*\s\S/i

/** Rejects with `INVALID_ARGUMENT`, which names the file and never shows a secret. */
export async function readSecretFile(path: string): Promise<readonly Uint8Array[]> {
  return secretsIn(await readFile(path).catch((cause: unknown) => unreadable(cause)), path)
}

/** Returns the secret that the settings name, directly or by a file. */
export function secretOf(settings: Pick<Settings, 'secret' | 'secretFile'>): Uint8Array | undefined {
  return secretsOf(settings)[0]
}

/** Also returns the former secret. */
export function secretsOf({ secret, secretFile }: Pick<Settings, 'secret' | 'secretFile'>): readonly Uint8Array[] {
  if (secretFile === undefined) return secret === undefined ? [] : [new TextEncoder().encode(secret)]
  try {
    return secretsIn(readFileSync(secretFile), secretFile)
  } catch (cause) {
    return unreadable(cause)
  }
}

function secretsIn(file: Buffer, path: string): readonly Uint8Array[] {
  const isWide = file.length > 1 && [0, 1].some((odd) => file.every((byte, at) => at % 2 === odd || byte === 0))
  if (markedEncoding(file) === undefined && !isWide) return checked(file.toString(), path)
  const secrets = checked(decodeText(file, `the \`secretFile\` ${path}`), path)
  // Version 0.2.0 takes a byte order mark for a part of the secret. During an upgrade, its nodes must be accepted.
  const plain = linesOf(file.toString())
  const wasValid = plain.every(({ length }) => length >= LEAST_SECRET_BYTES)
  return wasValid ? [...secrets, ...plain].slice(0, MOST_SECRETS) : secrets
}

function linesOf(text: string): readonly Uint8Array[] {
  return text.split(/\r?\n/).flatMap((line) => (/^[ \t]*$/.test(line) ? [] : [new TextEncoder().encode(line)]))
}

function checked(text: string, path: string): readonly Uint8Array[] {
  const comment = text.split('\n').findIndex((line) => COMMENT.test(line))
  if (comment >= 0) {
    throw new TroupeError(
      'INVALID_ARGUMENT',
      `\`secretFile\` must contain only secrets, and line ${comment + 1} of ${path} has a comment: remove it. ` +
        'If it is a part of the secret, give the secret in `secret` (TROUPE_SECRET) instead',
    )
  }
  const secrets = linesOf(text)
  const isRight = secrets.length > 0 && secrets.length <= MOST_SECRETS
  if (isRight && secrets.every(({ length }) => length >= LEAST_SECRET_BYTES)) return secrets
  const given = secrets.map(({ length }) => `${length} bytes`).join(', ') || 'no lines'
  throw new TroupeError(
    'INVALID_ARGUMENT',
    `\`secretFile\` must be a file with one or two lines of at least ${LEAST_SECRET_BYTES} bytes, and ${path} has ${given}: remove the other lines`,
  )
}

function unreadable(cause: unknown): never {
  if (cause instanceof TroupeError) throw cause
  const message = `\`secretFile\` must be a file that this process can read: ${messageOf(cause)}`
  throw new TroupeError('INVALID_ARGUMENT', message, { cause })
}
