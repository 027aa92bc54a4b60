/**
 * Adds the limiter to a default export that is a class. The class is kept, and a generated subclass calls the
 * limiter first.
 */
import { type DefaultExport, isNameDeclared, type SyntaxTree } from "./code.ts";
import { detectLineEnding, type TextEdit } from "./layout.ts";

type ClassNode = Extract<DefaultExport["declaration"], { type: "ClassDeclaration" }>;
type MethodNode = Extract<ClassNode["body"]["body"][number], { type: "ClassMethod" }>;

/** The name given to an anonymous class. */
const DEFAULT_CLASS_NAME = "Site";

/** Returns the text edits that add the subclass, or the reason why it cannot be added. */
export function wrapExportedClass(
  tree: SyntaxTree,
  text: string,
  classNode: ClassNode,
  exported: DefaultExport,
  isTypeScript: boolean,
): readonly TextEdit[] | { readonly problem: string } {
  const method = classNode.body.body.find(
    (member): member is MethodNode =>
      member.type === "ClassMethod" &&
      !member.static &&
      member.key.type === "Identifier" &&
      member.key.name === "fetch",
  );
  if (method === undefined) return { problem: "its default export is a class without a fetch function" };
  if (isTypeScript && !method.async)
    return { problem: "its default export is a class whose fetch is not async" };
  const name = classNode.id?.name ?? DEFAULT_CLASS_NAME;
  const conflictingName = ["limited", ...(classNode.id ? [] : [name])].find((candidate) =>
    isNameDeclared(tree, candidate),
  );
  if (conflictingName !== undefined)
    return { problem: `it has a ${conflictingName} of its own, and that name is needed` };
  const subclassCode = [
    "",
    "",
    `const limited = withRateLimit${isTypeScript ? `<${getEnvType(text, classNode)}>` : ""}((request, env, ctx) => new ${name}(ctx, env).fetch(request));`,
    "",
    `export default class extends ${name} {`,
    isTypeScript
      ? "  override async fetch(request: Request<unknown, IncomingRequestCfProperties>) {"
      : "  async fetch(request) {",
    "    return limited.fetch(request, this.env, this.ctx);",
    "  }",
    "}",
  ].join(detectLineEnding(text));
  const isExportedSeparately = exported.declaration !== classNode;
  const [first] = method.params;
  // If `fetch` has no parameter, TypeScript does not let the subclass's override have one either.
  const parameter = { start: text.indexOf("(", method.key.end ?? 0) + 1, text: "_request: Request" };
  return [
    isExportedSeparately
      ? { start: exported.start ?? 0, end: exported.end ?? 0, text: subclassCode.trimStart() }
      : { start: exported.end ?? 0, text: subclassCode },
    ...(isExportedSeparately ? [] : [{ start: exported.start ?? 0, end: classNode.start ?? 0, text: "" }]),
    ...(classNode.id ? [] : [{ start: (classNode.start ?? 0) + "class".length, text: ` ${name}` }]),
    ...(isTypeScript && first === undefined ? [parameter] : []),
  ];
}

/** Returns the type of the class's `env`, taken from the first type argument of its superclass. */
function getEnvType(text: string, { superTypeParameters: types }: ClassNode): string {
  const first = types?.type === "TSTypeParameterInstantiation" ? types.params[0] : undefined;
  return first === undefined ? "Cloudflare.Env" : text.slice(first.start ?? 0, first.end ?? 0);
}
