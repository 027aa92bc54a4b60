/** Reads what a call passes to a limiter. Whatever the source does not show is assumed to be passed. */
import { KEY_PART_KINDS } from "../../shared/request/key-part-kinds.ts";
import { looksLikeRequestKey } from "../../shared/request/key-text.ts";
import type { CallShape } from "../../shared/rules/unapplied-fields.ts";
import { getChild, getChildren, getName, type NodePath } from "../syntax/syntax.ts";
import type { ConstantReader } from "./constants.ts";
import { ifConstant } from "./resolver.ts";

/** A `text` is a string that may be a request's key, such as `all=1`. An `unknown` key may also be a `Request`. */
type KeyForm = "custom" | "text" | "unknown";

/** Returns true if a call passes this option, or may pass it. */
type HasOption = (name: string) => boolean;

const ANY_OPTION: HasOption = () => true;

function buildShape(method: CallShape["method"], key: KeyForm, has: HasOption): CallShape {
  const hasRequest = key === "unknown" || has("request");
  return {
    method,
    hasPlan: hasRequest || key === "text" || has("plan") || has("limit"),
    hasCost: has("cost"),
    hasRequest,
    hasCustomKey: key === "custom",
  };
}

export class CallShapeReader {
  readonly #reader: ConstantReader;

  constructor(reader: ConstantReader) {
    this.#reader = reader;
  }

  /**
   * Returns the shape of a call under one of the rules that it names, or `undefined` if it decides no request under it.
   * @param name the limiter's method, or the adapter
   */
  read(name: string, call: NodePath, rule: string): CallShape | undefined {
    const args = getChildren(call, "arguments");
    const [first = call, second, third] = args;
    const hasSpread = args.some(({ node }) => node.type === "SpreadElement");
    const readOptions = (options: NodePath | undefined): HasOption =>
      hasSpread ? ANY_OPTION : this.#readOptions(options);
    const readEntry = (): NodePath | undefined => ifConstant(() => this.#reader.getProperty(first, rule));
    switch (name) {
      case "limit":
      case "peek":
      case "reserve":
        return buildShape(
          name === "limit" && this.#isFree(third) ? "peek" : name,
          this.#readKey(second),
          readOptions(third),
        );
      case "limitAll":
        return this.#readEntry("limit", readEntry(), readOptions(second));
      case "reserveAll":
        return this.#readEntry("reserve", readEntry(), readOptions(second));
      case "attempt":
        return this.#readEntry(name, readEntry(), readOptions(third));
      case "createRateLimitBinding":
        // The binding's callers pass the key, the cost and the request.
        return buildShape("limit", "unknown", ANY_OPTION);
      case "createBetterAuthStorage":
        // Better Auth passes its own key and limit.
        return { ...buildShape("limit", "custom", readOptions(third)), hasPlan: true };
      default:
        return undefined;
    }
  }

  /** Returns the shape of a request to the service binding, such as `{ rule, key }`. Its key is never a `Request`. */
  readBindingRequest(name: string, request: NodePath): CallShape | undefined {
    const has = this.#readOptions(request);
    if (!["limit", "peek", "acquire"].includes(name)) {
      return undefined;
    }
    const key = this.#readKey(ifConstant(() => this.#reader.getProperty(request, "key")));
    const countingMethod = name === "acquire" || has("holdMs") ? "reserve" : "limit";
    const method = name === "peek" || this.#isFree(request) ? "peek" : countingMethod;
    return buildShape(method, key === "unknown" ? "text" : key, has);
  }

  /** Reads one rule's entry in `limitAll`, `reserveAll` or `attempt`, which is a key, an object with the key and options, or `undefined`. */
  #readEntry(
    method: "limit" | "reserve" | "attempt",
    entry: NodePath | undefined,
    hasShared: HasOption,
  ): CallShape | undefined {
    if (entry === undefined || getName(this.#resolve(entry)) === "undefined") {
      return undefined;
    }
    const key = this.#readKey(entry);
    if (key !== "unknown") {
      return buildShape(method, key, (name) => name === "request" && hasShared(name));
    }
    const hasOwn = this.#readOptions(entry);
    return buildShape(
      this.#isFree(entry) ? "peek" : method,
      this.#readKey(ifConstant(() => this.#reader.getProperty(entry, "key"))),
      (name) => (name === "request" ? hasShared : hasOwn)(name),
    );
  }

  #readOptions(options: NodePath | undefined): HasOption {
    if (options === undefined) {
      return () => false;
    }
    const properties = ifConstant(() => this.#reader.getProperties(options));
    return (name) => properties?.has(name) ?? true;
  }

  /** True if the options have a cost of 0, with which `limit` works like `peek`. */
  #isFree(options: NodePath | undefined): boolean {
    const cost = options && ifConstant(() => this.#reader.getProperty(options, "cost"));
    return cost !== undefined && ifConstant(() => this.#reader.evaluate(cost)) === 0;
  }

  #readKey(expression: NodePath | undefined): KeyForm {
    const key = expression && this.#resolve(expression);
    if (key === undefined) {
      return "unknown";
    }
    const value = ifConstant(() => this.#reader.evaluate(key));
    if (typeof value === "string") {
      return looksLikeRequestKey(value) ? "text" : "custom";
    }
    if (typeof value === "number") {
      return "custom";
    }
    if (key.node.type === "TemplateLiteral") {
      const { cooked: start } = (getChild(key, "quasis") as NodePath).node.value as { cooked: string };
      return KEY_PART_KINDS.some((kind) => kind.startsWith(start) || start.startsWith(kind))
        ? "text"
        : "custom";
    }
    const items = ifConstant(() => this.#reader.getItems(key));
    const isText = (item: NodePath): boolean =>
      this.#resolve(item)?.node.type !== "ArrayExpression" && this.#readKey(item) !== "unknown";
    return items?.every(isText) ? "custom" : "unknown";
  }

  #resolve(expression: NodePath): NodePath | undefined {
    return ifConstant(() => this.#reader.resolve(expression));
  }
}
