/**
 * Keeps a second Worker from replacing the application. In Workers Builds, Wrangler uploads every configuration under
 * the name of the Worker that the build belongs to, and only warns about it.
 */

/** Workers Builds sets this variable to that name. */
export const BUILD_NAME_VARIABLE = "WRANGLER_CI_OVERRIDE_NAME";

export const isWorkerName = (name: unknown): name is string =>
  typeof name === "string" && /^[\w-]+$/.test(name);

const formatRefusal = (name: string): string =>
  `Only a build of ${name} may upload this Worker. See Workers Builds in docs/operations/deployments.md of Onecount.`;

/** Wrangler runs `build.command` for these commands too. An older version does not say which one runs. */
const MAY_UPLOAD = "!['dev', 'types'].includes(process.env.WRANGLER_COMMAND) && ";

/**
 * Returns a `build.command` that stops an upload in another Worker's build. The Workers of environments have the
 * name as their prefix. The command names no file, because it runs in the user's working directory.
 * @param name a valid name of a Worker, which no shell interprets
 */
export const formatGuardCommand = (name: string): string =>
  `node -e "if (${MAY_UPLOAD}process.env.${BUILD_NAME_VARIABLE}?.startsWith('${name}') === false) throw '${formatRefusal(name)}'"`;

/** Returns the same guard for a configuration that is a program. */
export const formatGuardStatement = (name: string): string =>
  `// In the application's build, this Worker must not be uploaded under the application's name.
const buildName = process.env.${BUILD_NAME_VARIABLE};
const ownName = "${name}";
if (buildName?.startsWith(ownName) === false) {
\tthrow new Error("${formatRefusal(name)}");
}`;
