/** Reaches Node's modules without an import, which a bundler would try to resolve. */

interface NodeProcess {
  readonly env: object;
  cwd?(): string;
  getBuiltinModule?(name: string): unknown;
}

export const getProcess = (): NodeProcess | undefined => (globalThis as { process?: NodeProcess }).process;

/** Returns `undefined` if the runtime has no such module. */
export const getBuiltinModule = <Module>(name: string): Module | undefined =>
  getProcess()?.getBuiltinModule?.(name) as Module | undefined;
