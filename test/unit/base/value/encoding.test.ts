import { describe, expect, test } from 'vitest'
import { decodeText, PartDecoder } from '../../../../src/base/value/encoding.ts'

const TEXT = 'Grüße für 5 €'
const utf16 = (text: string): Buffer => Buffer.from(text, 'utf16le')

describe('text of a file', () => {
  test.each([
    ['UTF-8', Buffer.from(TEXT)],
    ['UTF-8 with a byte order mark', Buffer.from(`\ufeff${TEXT}`)],
    ['UTF-16 with the lower byte first', utf16(`\ufeff${TEXT}`)],
    ['UTF-16 with the higher byte first', utf16(`\ufeff${TEXT}`).swap16()],
  ])('a text in %s is decoded without its byte order mark', (_, bytes) => {
    expect(decodeText(bytes, 'it')).toBe(TEXT)
  })

  test.each([
    ['Windows-1252', Buffer.from('caf\xe9', 'latin1'), "it is not UTF-8 after 'caf'"],
    ['an image', Buffer.from([0x89, 0x50, 0x4e, 0x47]), 'it is not UTF-8 at its beginning'],
    ['UTF-16 without a byte order mark', utf16('hello'), 'UTF-16 without a byte order mark'],
    ['Cyrillic UTF-16 without a byte order mark', utf16('Привет'), 'UTF-16 without a byte order mark'],
    ['half a character', utf16('\ufeff\ud83d'), 'it is not UTF-16LE'],
  ])(
    'bytes in another encoding than UTF-8 or marked UTF-16 are refused, and the error names the cause: %s',
    (_, bytes, says) => {
      expect(() => decodeText(bytes, 'it')).toThrow(says)
    },
  )

  test('`decodeText` decodes bytes by the encoding that its caller names', () => {
    const windows = Buffer.from([0x47, 0x72, 0xfc, 0xdf, 0x65, 0x20, 0x80, 0x20, 0x92])
    expect(decodeText(windows, 'it', 'windows-1252')).toBe('Grüße € ’')
    expect(decodeText(utf16('hello'), 'it', 'utf-16le')).toBe('hello')
    expect(decodeText(Buffer.from('a\0b'), 'it', 'utf-8')).toBe('a\0b')
    expect(() => decodeText(windows, 'it', 'klingon')).toThrow("`encoding` must be a name such as 'windows-1252'")
  })

  test('a text decoder joins the two parts of a character whose bytes arrive in different chunks', () => {
    const bytes = utf16(`\ufeff${TEXT}`)
    const decoder = new PartDecoder(bytes, undefined)
    const parts = [bytes.subarray(0, 7), bytes.subarray(7), new Uint8Array()]
    expect(parts.map((part, at) => decoder.decode(part, at === 2, () => 'it')).join('')).toBe(TEXT)
  })
})
