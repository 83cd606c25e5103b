/** The entry `troupe/nestjs` has the module, the decorators and the health indicator for NestJS. */

import { checkVersion } from '../platform/system/library-versions.ts'

export type { TroupeHealthResult } from '../integration/nestjs/health.ts'
export { TroupeHealthIndicator } from '../integration/nestjs/health.ts'
export type { HandleDefinition } from '../integration/nestjs/injection.ts'
export { handleToken, InjectHandle, InjectTroupe, TROUPE } from '../integration/nestjs/injection.ts'
export type {
  TroupeModuleAsyncOptions,
  TroupeModuleClass,
  TroupeModuleOptions,
  TroupeSource,
} from '../integration/nestjs/module.ts'
export { TroupeModule } from '../integration/nestjs/module.ts'
export type { WorkDecorator } from '../integration/nestjs/work.ts'
export { Work } from '../integration/nestjs/work.ts'

checkVersion('@nestjs/common')
checkVersion('@nestjs/core')
