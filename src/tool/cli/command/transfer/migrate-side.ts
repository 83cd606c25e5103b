/** Connects `troupe migrate` to an engine. It does no upkeep there, and creates tables only when it is told to. */

import type { Side } from '../../../../api/runtime/migration/side.ts'
import { isTroupeError } from '../../../../base/error.ts'
import type { CallOptions } from '../../../../contract/contract.ts'
import { completeDriver } from '../../../../contract/middleware/complete.ts'
import { clientOptions } from '../../client/client-command.ts'
import { parseEngineAddress } from '../../client/engine-address.ts'
import { driverOfUrl } from '../../client/engine-url.ts'
import type { Terminal } from '../../line/command.ts'
import type { CommandLine } from '../../line/command-line.ts'

export interface OpenSide extends Side {
  /** Creates the tables of a blank engine. */
  create(): Promise<void>
  close(): Promise<void>
}

/** Upgrades older tables, unless the command only checks. */
export async function openSide(
  given: string,
  line: CommandLine,
  terminal: Terminal,
  call: CallOptions,
): Promise<OpenSide> {
  const url = given.includes('://') ? given : `troupe://${given}`
  const { scheme, hosts, path, parameters } = parseEngineAddress(url)
  const schema = parameters.find((parameter) => parameter.startsWith('schema='))
  const driver = await (scheme === 'troupe'
    ? terminal.openDriver(hosts, clientOptions(line, terminal))
    : driverOfUrl(url))
  const prepare = async (): Promise<void> => driver.connect?.({ ...call, maintains: false })
  const side = {
    driver: completeDriver(driver),
    label: `${scheme}://${hosts.join(',')}${path}${schema === undefined ? '' : `?${schema}`}`,
    isBlank: false,
    isOutdated: false,
    async create(): Promise<void> {
      if (side.isBlank) await prepare()
      side.isBlank = false
    },
    close: () => driver.close(),
  }
  try {
    await driver.connect?.({ prepares: false, maintains: false }).catch(async (error: unknown) => {
      if (isTroupeError(error, 'NOT_FOUND') && error.details.schema !== undefined) side.isBlank = true
      else if (isTroupeError(error, 'VERSION_SKEW') && !line.has('check')) await prepare()
      else if (isTroupeError(error, 'VERSION_SKEW') && error.details.canList === true) side.isOutdated = true
      else throw error
    })
    return side
  } catch (error) {
    await driver.close()
    throw error
  }
}
