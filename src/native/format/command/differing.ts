/** Compares two settings of a dataset. Returns a number with a bit for each field that differs. */

export function differing<Settings extends object>(
  before: Settings,
  now: Settings,
  fields: readonly (keyof Settings)[],
): number {
  return fields.reduce((bits, field, at) => (isSame(before[field], now[field]) ? bits : bits + 2 ** at), 0)
}

/** Turns the bits of `differing` into the names of the fields that differ. */
export function fieldsOf<Field>(bits: number, fields: readonly Field[]): readonly Field[] {
  return fields.filter((_, at) => Math.floor(bits / 2 ** at) % 2 === 1)
}

function isSame(a: unknown, b: unknown): boolean {
  return a === b || (typeof a === 'object' && JSON.stringify(a) === JSON.stringify(b))
}
