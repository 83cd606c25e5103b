import { type ByteReader, malformed } from '../../../../base/binary/bytes.ts'
import { KEY_LIMIT_BYTES } from '../../../../base/limit.ts'

export function readLease(reader: ByteReader): number {
  const lease = reader.u53()
  if (lease === 0) throw malformed('the id of a lease must be positive')
  return lease
}

export function readLetGo(reader: ByteReader): { readonly name: string; readonly lease: number; readonly to: number } {
  return { name: reader.text(KEY_LIMIT_BYTES), lease: readLease(reader), to: reader.u53() }
}

export function readFence(reader: ByteReader): {
  readonly name: string
  readonly token: number
  readonly isHome: boolean
} {
  const name = reader.text(KEY_LIMIT_BYTES)
  const token = reader.u53()
  const home = reader.u8()
  if (home > 1) throw malformed(`the flag "home" of a fence must be 0 or 1, got ${home}`)
  return { name, token, isHome: home === 1 }
}

export function readAttach(reader: ByteReader): { readonly map: string; readonly key: string; readonly lease: number } {
  return { map: reader.text(KEY_LIMIT_BYTES), key: reader.text(KEY_LIMIT_BYTES), lease: readLease(reader) }
}
