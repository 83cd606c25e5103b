/** The entry `troupe/nestjs` has the module, the decorators and the health indicator for NestJS. */

import type {
  TroupeModuleAsyncOptions as ExactTroupeModuleAsyncOptions,
  TroupeModuleOptions as ExactTroupeModuleOptions,
} from '../integration/nestjs/module.ts'
import { checkVersion } from '../platform/system/library-versions.ts'
import type { Loose } from './loose/loose.ts'

export type { TroupeHealthResult } from '../integration/nestjs/health.ts'
export { TroupeHealthIndicator } from '../integration/nestjs/health.ts'
export type { HandleDefinition } from '../integration/nestjs/injection.ts'
export { handleToken, InjectHandle, InjectTroupe, TROUPE } from '../integration/nestjs/injection.ts'
export type {
  TroupeModuleAsyncOptions as ExactTroupeModuleAsyncOptions,
  TroupeModuleClass,
  TroupeModuleOptions as ExactTroupeModuleOptions,
  TroupeSource,
} from '../integration/nestjs/module.ts'
export { TroupeModule } from '../integration/nestjs/module.ts'
export type { WorkDecorator } from '../integration/nestjs/work.ts'
export { Work } from '../integration/nestjs/work.ts'

export type TroupeModuleAsyncOptions = Loose<ExactTroupeModuleAsyncOptions, 'timeout'>
export type TroupeModuleOptions = Loose<ExactTroupeModuleOptions, 'timeout'>

checkVersion('@nestjs/common')
checkVersion('@nestjs/core')
