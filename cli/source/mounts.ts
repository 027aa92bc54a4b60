/** Finds where Hono's `mount` removes a prefix from the path before a middleware sees the request. */

import { getChild, getChildren, getName, includeWrappers, type NodePath, unwrap } from "../syntax/syntax.ts";
import type { ConstantReader } from "./constants.ts";
import { getMemberName } from "./references.ts";
import { ifConstant } from "./resolver.ts";

export interface MountContext {
  readonly reader: ConstantReader;
  /** Returns the expressions that use a value, also through variables and imports. */
  findExpressions(value: NodePath): readonly NodePath[];
}

const isCall = (path: NodePath | undefined): path is NodePath => path?.node.type === "CallExpression";

/**
 * Returns the prefix, such as `/sub`, or `undefined` if the middleware is not known to be in a mounted application.
 * @param middleware a call of `protect` or `rateLimit`
 */
export function findMountPrefix(middleware: NodePath, context: MountContext): string | undefined {
  return ifConstant(() => {
    const router = findRouter(middleware);
    const applications = router === undefined ? [middleware] : [middleware, context.reader.resolve(router)];
    return applications
      .flatMap((application) => context.findExpressions(skipChain(application)))
      .map((use) =>
        readPrefix(getMemberName(use) === "fetch" ? (use.parent as NodePath) : use, context.reader),
      )
      .find((prefix) => prefix !== undefined);
  });
}

/** Returns `app` in `app.get(…).use(middleware)`. */
function findRouter(middleware: NodePath): NodePath | undefined {
  let router: NodePath | undefined;
  for (let call = includeWrappers(middleware).parent; isCall(call); call = router && unwrap(router)) {
    const object = getChild(getChild(call, "callee") as NodePath, "object");
    if (object === undefined) {
      break;
    }
    router = object;
  }
  return router;
}

/** Hono's methods return the application, so `new Hono().use(…)` is the same value as `new Hono()`. */
function skipChain(application: NodePath): NodePath {
  const path = includeWrappers(application);
  const call = getMemberName(path) === undefined ? undefined : path.parent?.parent;
  return isCall(call) && call.node.callee === path.parent?.node ? skipChain(call) : path;
}

/** Reads `app.mount("/sub", handler)`, or `app.all("/sub/*", mount(handler))` with the function from `hono/mount`. */
function readPrefix(handler: NodePath, reader: ConstantReader): string | undefined {
  const call = includeWrappers(handler).parent;
  if (!isCall(call)) {
    return undefined;
  }
  const callee = getChild(call, "callee") as NodePath;
  const method = getChild(callee, "property");
  if (getName(method ?? callee) !== "mount") {
    return undefined;
  }
  const [path] = getChildren(method === undefined ? (call.parent as NodePath) : call, "arguments");
  const options = getChildren(call, "arguments")[method === undefined ? 1 : 2];
  const isObject = options !== undefined && reader.resolve(options).node.type === "ObjectExpression";
  if (path === undefined || (isObject && reader.getProperty(options, "replaceRequest") !== undefined)) {
    return undefined;
  }
  return String(reader.evaluate(path)).replace(/\/?\*?$/, "") || undefined;
}
