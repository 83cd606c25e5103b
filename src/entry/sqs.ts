/** The entry `troupe/sqs` has the driver that keeps queues in Amazon SQS. */

import { checkVersion } from '../platform/system/library-versions.ts'

export type { SqsAccess, SqsCredentials } from '../adapter/sqs/client.ts'
export type { SqsDriver, SqsOptions } from '../adapter/sqs/sqs.ts'
export { sqs } from '../adapter/sqs/sqs.ts'

checkVersion('@aws-sdk/client-sqs')
