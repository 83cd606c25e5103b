/** Encrypts and decrypts backups in the format of `age`. */

import { readFile, stat } from 'node:fs/promises'
import { ReadableStream } from 'node:stream/web'
import type { Decrypter, Encrypter } from 'age-encryption'
import type { BackupSettings } from '../../api/runtime/backup-option.ts'
import { badArgument } from '../../base/argument.ts'
import { isTroupeError, TroupeError } from '../../base/error.ts'
import { decodeText } from '../../base/value/encoding.ts'

type Chunks = AsyncIterable<Uint8Array>

export interface Keys {
  readonly encrypter: Encrypter
  readonly decrypter: Decrypter
}

const TITLE = Buffer.from('age-encryption.org/')
const KEY_FILE_LIMIT_BYTES = 65_536

/** Undefined if the settings ask for no encryption. Errors leave out those of the library, which quote the key. */
export async function loadKeys({
  key,
  recipients,
}: Pick<BackupSettings, 'key' | 'recipients'>): Promise<Keys | undefined> {
  if (key === undefined && recipients.length === 0) return undefined
  const { Decrypter, Encrypter, identityToRecipient } = await import('age-encryption')
  const [encrypter, decrypter] = [new Encrypter(), new Decrypter()]
  for (const recipient of recipients) {
    try {
      encrypter.addRecipient(recipient)
    } catch {
      throw badArgument('the recipient of backups', 'a public key, as `age-keygen -y` prints it', recipient)
    }
  }
  if (key === undefined) return { encrypter, decrypter }
  try {
    const [first = '', ...former] = await identitiesIn(key)
    for (const identity of [first, ...former]) decrypter.addIdentity(identity)
    encrypter.addRecipient(await identityToRecipient(first))
  } catch (error) {
    const { syscall, code } = error as NodeJS.ErrnoException
    const remedy =
      syscall === undefined ? 'make one with `age-keygen -o FILE`' : `check its path and permissions (${code})`
    throw badArgument('the key of backups', 'a file of at most 64 KiB with identities of age', key, { remedy })
  }
  return { encrypter, decrypter }
}

async function identitiesIn(file: string): Promise<readonly string[]> {
  if ((await stat(file)).size > KEY_FILE_LIMIT_BYTES) return []
  const lines = decodeText(await readFile(file), file).split('\n')
  return lines.map((line) => line.trim()).filter((line) => line !== '' && !line.startsWith('#'))
}

export async function* encrypted(chunks: Chunks, { encrypter }: Keys): AsyncGenerator<Uint8Array> {
  yield* await encrypter.encrypt(ReadableStream.from(chunks))
}

/** Yields the clear text of a backup, whether it is encrypted or not. */
export async function* decrypted(
  chunks: AsyncGenerator<Uint8Array>,
  keys: Keys | undefined,
  name: string,
): AsyncGenerator<Uint8Array> {
  const first = await chunks.next()
  if (first.done === true) return
  const all = joined(first.value, chunks)
  if (!TITLE.equals(first.value.subarray(0, TITLE.length))) return yield* all
  if (keys === undefined) throw wrongKey(`${name} is encrypted`)
  try {
    yield* await keys.decrypter.decrypt(ReadableStream.from(all))
  } catch (error) {
    if (isTroupeError(error) || !(error instanceof Error) || 'syscall' in error) throw error
    if (error.message.startsWith('no identity matched')) throw wrongKey(`${name} is encrypted for another key`)
    throw new TroupeError('DATA_DAMAGED', `${name} is cut off or damaged: use another backup`, { cause: error })
  }
}

async function* joined(first: Uint8Array, rest: Chunks): AsyncGenerator<Uint8Array> {
  yield first
  yield* rest
}

function wrongKey(problem: string): TroupeError {
  return new TroupeError(
    'UNAUTHENTICATED',
    `${problem}: name the file with its identity, as \`key=FILE\` or --key FILE`,
  )
}
