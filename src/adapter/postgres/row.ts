/** Reads the values in the rows that PostgreSQL returns. */

type Cell = string | number | bigint | boolean | Uint8Array

/** Parsers by the numbers of PostgreSQL's types. Values of all other types stay strings. */
const PARSERS: Readonly<Record<number, (text: string) => Cell>> = {
  16: (text) => text === 't',
  17: bytesOf,
  20: BigInt,
  21: Number,
  23: Number,
  701: Number,
}

/** The option `types` of a statement for the client `pg`, which makes it use these parsers. */
export const TYPES = { getTypeParser: (type: number): ((text: string) => Cell) => PARSERS[type] ?? String }

/**
 * Reads a value of type `bytea`.
 *
 * @param text such as `\x6869`
 */
function bytesOf(text: string): Uint8Array {
  const { buffer, byteOffset, length } = Buffer.from(text.slice(2), 'hex')
  return new Uint8Array(buffer, byteOffset, length)
}
