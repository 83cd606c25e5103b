/** Tells a test how `npm run campaign` has started it. scripts/campaign/table.mjs lists the campaigns. */

import type { CampaignName, OptionName } from '../scripts/campaign/table.mjs'

/** The command passes these settings as JSON in the environment variable `CAMPAIGN`. */
export interface Settings {
  name: string
  size?: number
  options: Partial<Record<OptionName, string>>
  /** The file that gets the result of a fault scenario. */
  report?: string
  /** Whether the process has a network and mounts of its own, which it may change. */
  isIsolated?: boolean
}

const settings: Settings | undefined = JSON.parse(process.env.CAMPAIGN ?? 'null') ?? undefined

/** Only a campaign has a machine without other load. So only then may a test check a limit of time. */
export const IS_CAMPAIGN: boolean = settings !== undefined
export const IS_ISOLATED: boolean = settings?.isIsolated === true
export const REPORT_FILE: string | undefined = settings?.report

/** The size of the named campaign while it runs, and otherwise the size that the test has in its suite. */
export function sizeOf(campaign: CampaignName, inSuite: number): number {
  return settings?.name === campaign ? (settings.size ?? inSuite) : inSuite
}

/** The value of an option of the running campaign, or its default. */
export function optionOf(name: OptionName): string | undefined {
  return settings?.options[name]
}
