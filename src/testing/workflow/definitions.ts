/** Checks the list of workflows that a test names. */

import { checkDefinition } from '../../api/data/name.ts'
import type { WorkflowDefinition } from '../../api/workflow/definition/workflow.ts'
import { badArgument, invalidArgument } from '../../base/argument.ts'

export function checkWorkflows(workflows: readonly WorkflowDefinition[]): void {
  if (!Array.isArray(workflows as unknown) || workflows.length === 0)
    throw badArgument('workflows', 'an array with at least one workflow', workflows)
  for (const workflow of workflows) checkDefinition('each of `workflows`', workflow, 'workflow')
  const twice = workflows.find(({ name }, at) => workflows.findIndex((other) => other.name === name) !== at)
  if (twice !== undefined) throw invalidArgument(`\`workflows\` has workflow '${twice.name}' twice: list each one once`)
}
