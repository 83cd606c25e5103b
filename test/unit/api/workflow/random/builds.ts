/** Loads released versions of Troupe, which the repository builds from their commits. */

import { pathToFileURL } from 'node:url'
import { built } from '../../../../../scripts/campaign/earlier-version.mjs'
import { compiledIn } from '../../../../process/earlier-version.ts'
import type { Build } from './execute.ts'

export async function loadBuild(commit: string): Promise<Build> {
  const directory = built(commit)
  const load = (...paths: string[]): Promise<Build> => import(pathToFileURL(compiledIn(directory, ...paths)).href)
  const { createTroupe } = await load('api/runtime/open-troupe.js')
  const { defineWorkflow, defineUpdate } = await load('entry/index.js', 'index.js')
  return { createTroupe, defineWorkflow, defineUpdate }
}
