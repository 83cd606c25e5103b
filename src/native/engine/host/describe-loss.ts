import type { Loss } from './log-device.ts'

/** Returns a sentence for each damaged place, without a remedy. */
export function describeLoss({ error, groups }: Loss): string {
  const { file, offset = 0 } = error.details
  const place = `the file ${String(file)} is damaged at byte ${String(offset)}`
  if (groups === undefined) return `${place}, and each group may have lost entries`
  if (groups.length === 0) return `${place}, in data that is not needed any more`
  const lost = groups.map(({ id, from, confirmed, ...at }) => {
    const last = Math.max(from, confirmed.index)
    return `group ${id} has lost the entries ${from} to ${last} (${at.file}, byte ${at.offset})`
  })
  return `${place}: ${lost.join('; ')}`
}
