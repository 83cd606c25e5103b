/** The words from which mutations of texts are made. */

export const JSON_WORDS: readonly string[] = [
  ['{', '}', '[', ']', ',', ':', '"', '\\', '\\"', ' ', '\n', '{},', '[],', '0,', '""', '{}', '[]', '"a":1,'],
  ['null', 'true', '0', '9', '-1', '.5', 'e9', '1e999', '9007199254740993', '\\u0000', '\\ud800', '\ufeff', 'ü'],
  ['"__proto__"', '"constructor"', '"toString"', '"length"', '"value"', '"key"', '0x', '='],
  [
    'bigint',
    'number',
    'undefined',
    'date',
    'bytes',
    'buffer',
    'map',
    'set',
    'regexp',
    'error',
    'circular',
    'object',
  ].map((form) => `"$${form}"`),
].flat()

export const CSV_WORDS: readonly string[] = [
  [',', ';', '\t', '|', '"', '""', ' ', '\n', '\r', '\r\n', 'a,', 'a,b\n', "'", '=', 'sep=', '\ufeff', '\0', '@'],
  ['id', 'key', 'value', 'value.', 'value.__proto__', '__proto__', 'headers', 'at', 'total', '1', '000,', '.', 'e9'],
].flat()

/** A value with each form of JSON that a request can have. */
export const ALL_FORMS: string = JSON.stringify({
  a: [1, 'two', null, { $bigint: '-12' }, { $number: 'NaN' }, { $undefined: true }, { $circular: 2 }],
  b: { $map: [[{ $date: '2031-01-31T12:00:00Z' }, { $set: [{ $bytes: 'aGk=' }] }]] },
  c: { $error: { name: 'RangeError', message: 'far', cause: { $object: { $a: 1 } } } },
  d: { $buffer: ['Int16Array', 'aGk='] },
})
