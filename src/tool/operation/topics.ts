/** The operations on topics and their consumer groups. */

import type { PublishOptions, TroupeTopic } from '../../api/message/topic.ts'
import type { Position } from '../../contract/contract.ts'
import { HEADERS } from './dataset.ts'
import { type Field, flag, optionalText, text } from './field.ts'
import { type ClusterList, clusterList, type Method, method, type WithValue } from './operation.ts'

type Topic = TroupeTopic<unknown>
type Grouped = { readonly group: string }

export const GROUP_NAME: Field<string> = text('The name of the group.')

export const LIST_TOPICS: ClusterList<'topics'> = clusterList('topics', 'list the topics')
export const LIST_GROUPS: Method<Topic, 'groups'> = method('groups', 'list consumer groups and their offsets')

export const PUBLISH_RECORD: Method<
  Pick<Topic, 'publish'>,
  'publish',
  Pick<PublishOptions, 'key' | 'headers'>,
  WithValue
> = {
  summary: 'publish a record',
  fields: {
    key: optionalText('Records with the same key go to one partition and keep their order.', 'KEY'),
    headers: HEADERS,
  },
  call: (topic, { value, ...options }) => topic.publish(value, options),
}

export const DELETE_TOPIC: Method<Topic, 'delete'> = method('delete', 'delete a topic with its records')

export const RESET_GROUP: Method<Topic, 'reset', Grouped, { readonly to: Position }> = {
  summary: 'set the offsets of a consumer group',
  fields: { group: GROUP_NAME },
  call: (topic, { group, to, ...options }) => topic.reset(group, to, options),
}

export const DELETE_GROUP: Method<Topic, 'deleteGroup', Grouped & { readonly force: boolean }> = {
  summary: 'delete a consumer group with its offsets',
  fields: { group: GROUP_NAME, force: flag('Delete it even if it has members. Their subscriptions end with CLOSED.') },
  call: (topic, { group, ...options }) => topic.deleteGroup(group, options),
}
