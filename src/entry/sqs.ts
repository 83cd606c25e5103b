/** The entry `troupe/sqs` has the driver that keeps queues in Amazon SQS. */

import type { SqsOptions as ExactSqsOptions } from '../adapter/sqs/sqs.ts'
import { checkVersion } from '../platform/system/library-versions.ts'
import type { Loose } from './loose/loose.ts'

export type { SqsAccess, SqsCredentials } from '../adapter/sqs/client.ts'
export type { SqsDriver, SqsOptions as ExactSqsOptions } from '../adapter/sqs/sqs.ts'
export { sqs } from '../adapter/sqs/sqs.ts'

export type SqsOptions = Loose<ExactSqsOptions, 'wait'>

checkVersion('@aws-sdk/client-sqs')
