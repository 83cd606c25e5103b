import type { Case } from './case.ts'
import { DEAD_LETTER_CASES } from './dead-letter-case.ts'
import { QUEUE_DELETES } from './delete-case.ts'
import { DELIVERY_CASES, LEASE_CASES, ORDER_CASES } from './queue-case.ts'
import { DEDUPLICATION_CASES } from './queue-deduplication-case.ts'
import { FLOW_CASES, RESULT_CASES } from './queue-flow-case.ts'
import { LARGE_CASES } from './queue-large-case.ts'
import { EFFECT_CASES, LIMIT_CASES, OPERATOR_CASES, SCHEDULE_CASES } from './queue-limit-case.ts'
import { OVERLAP_CASES } from './queue-schedule-case.ts'

export const QUEUE_CASES: readonly Case[] = [
  ...DELIVERY_CASES,
  ...ORDER_CASES,
  ...LEASE_CASES,
  ...LIMIT_CASES,
  ...DEDUPLICATION_CASES,
  ...OPERATOR_CASES,
  ...EFFECT_CASES,
  ...FLOW_CASES,
  ...RESULT_CASES,
  ...SCHEDULE_CASES,
  ...OVERLAP_CASES,
  ...LARGE_CASES,
  ...DEAD_LETTER_CASES,
  ...QUEUE_DELETES,
]
