import type { TroupeError } from '../../../base/error.ts'
import type { Random } from '../../../base/random.ts'
import type { TimePorts } from '../../../base/time.ts'
import type { Log } from '../../../telemetry/log/log.ts'
import type { Meters } from '../../../telemetry/metric/meters.ts'
import type { Deputy } from './deputy.ts'
import type { Connect } from './links.ts'

export interface RouterOptions extends TimePorts {
  readonly random: Random
  readonly connect: Connect
  readonly seeds: readonly string[]
  readonly direct: boolean
  readonly isInProcess?: boolean | undefined
  /** Aborts with the reason when the engine has ended by itself. */
  readonly failed?: AbortSignal | undefined
  readonly deputy?: Deputy | undefined
  readonly meters?: Meters | undefined
  /** Reports violations of guarantees. */
  readonly log?: Log | undefined
}

/** Called once when the driver closes. */
export interface Subscriber {
  driverClosed(error: TroupeError): void
}
