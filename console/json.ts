/** Writes and checks the JSON of values. */

/** Writes large integers with their exact digits, because the server refuses rounded ones. */
export function jsonText(value: unknown, indent?: number): string {
  let isInString = false
  return (JSON.stringify(value, null, indent) ?? '').replace(/\\.|"|(?<![\d.])\d{17,}(?![.e])/g, (part) => {
    if (part === '"') isInString = !isInString
    return isInString || part === '"' ? part : `${BigInt(Number(part))}`
  })
}

/** Says why a text is no JSON; undefined if it is. */
export function jsonProblem(text: string): string | undefined {
  const example = 'Enter a value, such as "text" or {"name": "Ann"}.'
  try {
    JSON.parse(text)
    return undefined
  } catch (error) {
    return text.trim() === '' ? example : `This is not JSON. ${(error as Error).message}. ${example}`
  }
}
