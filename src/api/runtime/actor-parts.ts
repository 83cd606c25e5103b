/** The parts with which a program runs actors, and reaches those of other programs. */

import type { CompleteDriver } from '../../contract/middleware/complete.ts'
import { type ActorPorts, createProgram } from '../actor/actors.ts'
import { ActorMeters } from '../actor/inspect/actor-meters.ts'
import type { Program } from '../actor/process/program.ts'
import { ActorGroups } from '../actor/remote/groups.ts'
import { GlobalNames } from '../actor/remote/names.ts'
import { ActorPeers } from '../actor/remote/peers.ts'
import { ActorSurvey } from '../actor/remote/survey.ts'
import type { TroupeParts } from './parts.ts'

export interface ActorParts {
  readonly program: Program
  readonly programs: ActorPeers
  readonly names: GlobalNames
  readonly survey: ActorSurvey
  readonly groups: ActorGroups
}

interface Ports extends Pick<ActorPorts, 'tracer' | 'handlers'> {
  readonly driver: CompleteDriver
  readonly closed: AbortSignal
}

export function createActorParts(parts: TroupeParts, { driver, closed, tracer, handlers }: Ports): ActorParts {
  const program = createProgram({ ...parts, tracer, handlers, isWithin: driver.isWithin })
  const programs = new ActorPeers(program, () => driver.peers, undefined, parts.room)
  const names = new GlobalNames(programs, driver)
  const counting = parts.metrics?.counting
  if (counting !== undefined) {
    const meters = new ActorMeters(program, counting.meters, parts.clock)
    counting.regularly(() => meters.measure())
  }
  const survey = new ActorSurvey(program, programs, names)
  return { program, programs, names, survey, groups: new ActorGroups(programs, closed) }
}
