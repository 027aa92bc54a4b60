/** Reads the documentation of each rule field from its doc comment in shared/rules/parsing/rule-fields.ts. */
import { readFileSync } from "node:fs";
import { type FieldDefinition, listFields } from "../../shared/rules/parsing/field.ts";
import * as definitions from "../../shared/rules/parsing/rule-fields.ts";
import * as constants from "../../shared/rules/parsing/rule-schema.ts";
import { durationMs, formatDuration, parseDuration } from "../../shared/time.ts";

const SOURCE = "shared/rules/parsing/rule-fields.ts";

export interface FieldComment {
  readonly meaning: string;
  /** Details that few users need. */
  readonly remarks: string | undefined;
  /** Describes a default that the validator does not fill in. */
  readonly defaultText: string | undefined;
  /** An example in TOML. */
  readonly example: string;
}

export interface FieldDoc extends FieldComment {
  /** The dotted path, such as `match.path`. */
  readonly path: string;
  readonly definition: FieldDefinition;
}

/** Matches an exported field definition, with the doc comment before it if there is one. */
const DEFINITION = /^(?:\/\*\*((?:(?!\*\/).)*)\*\/\n)?export const (\w+) =\s+(?:field|\w+Field)\(/gms;

/** Parses the text between the delimiters of a doc comment. Throws if a part is missing or unknown. */
export function parseFieldComment(name: string, comment: string): FieldComment {
  const fail = (problem: string): never => {
    throw new Error(`${SOURCE}: the doc comment of \`${name}\` ${problem}`);
  };
  const text = comment
    .replace(/^ \* ?/gm, "")
    .replace(
      /\{@(\w+)\s+([^}]*)\}/g,
      (inline, tag: string, argument: string) =>
        resolveInlineTag(tag, argument) ?? fail(`has ${inline}, which cannot be resolved`),
    );
  const [meaning = "", ...sections] = text.split(/^@/m).map((section) => section.trim());
  const tags = new Map<string, string>();
  for (const section of sections) {
    const [tag = ""] = section.split(/\s/, 1);
    if (!["remarks", "default", "example"].includes(tag)) {
      fail(`has @${tag}, but only @remarks, @default and @example are allowed`);
    }
    const content = section.slice(tag.length).trim();
    tags.set(tag, tag === "example" ? content : joinLines(content));
  }
  return {
    meaning: joinLines(meaning) || fail("has to start with the field's meaning"),
    remarks: tags.get("remarks"),
    defaultText: tags.get("default"),
    example: tags.get("example") || fail("needs an @example"),
  };
}

const joinLines = (text: string): string => text.replace(/\s*\n\s*/g, " ");

function resolveInlineTag(tag: string, argument: string): string | undefined {
  if (tag === "maxLimit") {
    const window = parseDuration(argument);
    return window === undefined ? undefined : `${Math.floor(constants.LIMIT_TIMES_WINDOW_MAX / window)}`;
  }
  const value: unknown = Reflect.get(constants, argument);
  if (typeof value !== "number") {
    return undefined;
  }
  if (tag === "duration") {
    return formatDuration(durationMs(value));
  }
  return tag === "link" ? `${value}` : undefined;
}

function readFieldDocs(): readonly FieldDoc[] {
  const source = readFileSync(new URL(`../../${SOURCE}`, import.meta.url), "utf8");
  const paths = listFields(definitions.RULE_FIELDS);
  const comments = new Map<FieldDefinition, FieldComment>();
  for (const [, comment = "", name = ""] of source.matchAll(DEFINITION)) {
    const definition: FieldDefinition = Reflect.get(definitions, name);
    if (!paths.has(definition)) {
      throw new Error(`${SOURCE}: \`${name}\` is not listed in RULE_FIELDS or in the \`fields\` of a table`);
    }
    comments.set(definition, parseFieldComment(name, comment));
  }
  return Array.from(paths, ([definition, path]) => {
    const comment = comments.get(definition);
    if (comment === undefined) {
      throw new Error(
        `${SOURCE}: define \`${path}\` as \`export const NAME = field(…)\`, with a doc comment`,
      );
    }
    return { path, definition, ...comment };
  });
}

/** All fields, each table before its nested fields. */
export const FIELDS: readonly FieldDoc[] = readFieldDocs();
