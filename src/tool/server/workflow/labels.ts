/** Reads the labels of runs from texts such as `customer=ann`, for the HTTP API and the command line. */

import type { RunLabels } from '../../../api/workflow/definition/workflow.ts'
import { badArgument } from '../../../base/argument.ts'
import type { Field } from '../schema/field.ts'

/** @param what the name of the option in errors */
export function readLabels(what: string, texts: readonly string[]): RunLabels {
  const labels = new Map<string, string>()
  for (const text of texts) {
    const [name = '', value] = text.split(/=(.*)/s)
    if (value === undefined) throw badArgument(what, 'NAME=VALUE', text)
    if (labels.has(name)) throw badArgument(what, 'given once for each name', text)
    labels.set(name, value)
  }
  return Object.fromEntries(labels)
}

export function labelsField(help: string): Field<RunLabels> {
  return {
    help: `${help}, as \`name=value\`. It can be repeated.`,
    schema: { type: 'array', items: { type: 'string' } },
    isRequired: false,
    read: (_, name, all) => readLabels(name, all),
  }
}
