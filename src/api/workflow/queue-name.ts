/** Recognises the queues of workflows by their full names. */

const QUEUE = /^([\w.-]+~)?troupe\/workflow\/(start|mail)\/([^@]+)/

/** Returns the workflow of a queue. Users send to its queue of starts; the other one has its timers and commands. */
export function workflowOfQueue(name: string): { readonly workflow: string; readonly hasStarts: boolean } | undefined {
  const [, namespace = '', role, workflow] = QUEUE.exec(name) ?? []
  return workflow === undefined ? undefined : { workflow: namespace + workflow, hasStarts: role === 'start' }
}
