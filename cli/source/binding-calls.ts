/** Reads an application's calls of the service binding, such as `env.LIMITER.limit({ rule: "api", key })`. */
import { relative } from "node:path";
import type { CallShape } from "../../shared/rules/unapplied-fields.ts";
import { getChild, getChildren, getName, type NodePath, unwrap } from "../syntax/syntax.ts";
import { CallShapeReader } from "./call-shapes.ts";
import { ConstantReader } from "./constants.ts";
import type { SourceModule } from "./module.ts";
import type { ModuleGraph } from "./module-graph.ts";
import { ifConstant } from "./resolver.ts";
import type { CodeLocation } from "./types.ts";

/** A call under one rule, whose name is a constant. */
export interface BindingCall {
  readonly rule: string;
  readonly location: Required<CodeLocation>;
  /** `undefined` if the call decides no request. */
  readonly shape: CallShape | undefined;
}

export function findBindingCalls(
  graph: ModuleGraph,
  module: SourceModule,
  binding: string,
): readonly BindingCall[] {
  const reader = new ConstantReader(graph);
  const shapes = new CallShapeReader(reader);
  /** @param request the object that has `argument` as a field */
  const readArgument = (method: string, argument: NodePath, request?: NodePath): readonly BindingCall[] => {
    const value = unwrap(argument);
    const rule = ifConstant(() => reader.evaluate(value));
    if (typeof rule === "string") {
      const { line = 1, column = 0 } = value.node.loc?.start ?? {};
      const location = { file: relative("", value.module), line, column: column + 1 };
      return [{ rule, location, shape: request && shapes.readBindingRequest(method, request) }];
    }
    const fields = getChildren(value, "properties")
      .filter((field) => /^(?:rule|all)$/.test(getName(getChild(field, "key"))))
      .flatMap((field) => getChildren(field, "value"));
    return [...getChildren(value, "elements"), ...fields].flatMap((inner) =>
      readArgument(method, inner, value),
    );
  };
  return module.listNodes().flatMap((call) => {
    const callee = getChild(call, "callee");
    const [receiver] = callee === undefined ? [] : getChildren(callee, "object").map(unwrap);
    if (receiver === undefined || getName(getChild(receiver, "property") ?? receiver) !== binding) {
      return [];
    }
    const method = getName(callee && getChild(callee, "property"));
    const argument = getChild(call, "arguments");
    return argument === undefined ? [] : readArgument(method, argument);
  });
}
