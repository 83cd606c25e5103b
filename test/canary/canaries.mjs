/**
 * Canaries are bugs that `npm run canary` plants to test the tests. Each breaks a promise of Troupe by a change of a
 * few lines. `file` is below dist, `find` occurs in it exactly once, and `seeds` says within how many seeds the
 * simulation must have found it. `options` narrows the simulation to a workload, or to the faults that bring a bug to
 * light. A canary that the simulation does not look for names the `suite` that must find it.
 */

import { ACTOR_CANARIES } from './actor-canaries.mjs'
import { BACKUP_CANARIES } from './backup-canaries.mjs'
import { COLD_CANARIES } from './cold-canaries.mjs'
import { CONSENSUS_CANARIES } from './consensus-canaries.mjs'
import { COORDINATION_CANARIES } from './coordination-canaries.mjs'
import { CREDENTIAL_CANARIES } from './credential-canaries.mjs'
import { DAMAGE_CANARIES } from './damage-canaries.mjs'
import { DELETION_CANARIES } from './deletion-canaries.mjs'
import { DRAIN_CANARIES } from './drain-canaries.mjs'
import { ENTITY_CANARIES } from './entity-canaries.mjs'
import { EVENTUAL_CANARIES } from './eventual-canaries.mjs'
import { FAULTS as CLIENT_FAULTS } from './fault/client.mjs'
import { FAULTS as CREDIT_FAULTS } from './fault/credit.mjs'
import { FAULTS as DIRECTORIES_FAULTS } from './fault/directories.mjs'
import { FAULTS as MEMORY_FAULTS } from './fault/memory.mjs'
import { FAULTS as QUEUES_FAULTS } from './fault/queues.mjs'
import { FAULTS as RAFT_FAULTS } from './fault/raft.mjs'
import { FAULTS as STATE_FAULTS } from './fault/state.mjs'
import { FAULTS as STREAMS_FAULTS } from './fault/streams.mjs'
import { FAULTS as WORKERS_FAULTS } from './fault/workers.mjs'
import { IMAGE_CANARIES } from './image-canaries.mjs'
import { LARGE_CANARIES } from './large-canaries.mjs'
import { LIFETIME_CANARIES } from './lifetime-canaries.mjs'
import { LOSS_ACTORS_CANARIES } from './loss-actors-canaries.mjs'
import { DISK_CANARIES } from './loss-disk-canaries.mjs'
import { FOUNDING_CANARIES } from './loss-founding-canaries.mjs'
import { LOSS_MAPS_CANARIES } from './loss-maps-canaries.mjs'
import { LOSS_MESSAGES_CANARIES } from './loss-messages-canaries.mjs'

import { LOSS_OWNER_CANARIES } from './loss-owner-canaries.mjs'
import { LOSS_RESCUE_CANARIES } from './loss-rescue-canaries.mjs'
import { LOSS_RUNS_CANARIES } from './loss-runs-canaries.mjs'

import { MEMBERS_CANARIES } from './members-canaries.mjs'
import { ORDER_CANARIES } from './order-canaries.mjs'
import { PARTITION_CANARIES } from './partition-canaries.mjs'
import { PROGRAM_CANARIES } from './program-canaries.mjs'
import { QUEUE_CANARIES } from './queue-canaries.mjs'
import { RANGE_CANARIES } from './range-canaries.mjs'
import { REGISTER_CANARIES } from './register-canaries.mjs'
import { SHARE_CANARIES } from './share-canaries.mjs'
import { TENANT_CANARIES } from './tenant-canaries.mjs'
import { TOPIC_CANARIES } from './topic-canaries.mjs'
import { TURN_CANARIES } from './turn-canaries.mjs'
import { WATCH_CANARIES } from './watch-canaries.mjs'

export const CANARIES = [
  ...ACTOR_CANARIES,
  ...LOSS_ACTORS_CANARIES,
  ...BACKUP_CANARIES,
  ...COLD_CANARIES,
  ...DISK_CANARIES,
  ...IMAGE_CANARIES,
  ...CONSENSUS_CANARIES,
  ...MEMBERS_CANARIES,
  ...DAMAGE_CANARIES,
  ...TURN_CANARIES,
  ...QUEUE_CANARIES,
  ...ORDER_CANARIES,
  ...PARTITION_CANARIES,
  ...PROGRAM_CANARIES,
  ...LARGE_CANARIES,
  ...LIFETIME_CANARIES,
  ...DELETION_CANARIES,
  ...DRAIN_CANARIES,
  ...COORDINATION_CANARIES,
  ...CREDENTIAL_CANARIES,
  ...SHARE_CANARIES,
  ...TENANT_CANARIES,
  ...TOPIC_CANARIES,
  ...LOSS_MESSAGES_CANARIES,
  ...WATCH_CANARIES,
  ...ENTITY_CANARIES,
  ...LOSS_RUNS_CANARIES,
  ...LOSS_OWNER_CANARIES,
  ...EVENTUAL_CANARIES,
  ...FOUNDING_CANARIES,
  ...LOSS_RESCUE_CANARIES,
  ...RANGE_CANARIES,
  ...REGISTER_CANARIES,
  ...LOSS_MAPS_CANARIES,
  ...CLIENT_FAULTS,
  ...CREDIT_FAULTS,
  ...DIRECTORIES_FAULTS,
  ...MEMORY_FAULTS,
  ...QUEUES_FAULTS,
  ...RAFT_FAULTS,
  ...STATE_FAULTS,
  ...STREAMS_FAULTS,
  ...WORKERS_FAULTS,
]
