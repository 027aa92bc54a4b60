/** What the command line says of the logs' own names: `--client visitor --fields time=when,path=page`. */
import { quote } from "../../shared/quote.ts";
import type { TrustedProxies } from "../../shared/request/proxies.ts";
import { fail } from "../cli/cli.ts";
import { FIELDS, type Field } from "./field-names.ts";

export interface FieldWish {
  /** The field that names the client; of a line without names `first` or `last`. */
  readonly client?: string;
  /** The log's own names, by what the fields hold. */
  readonly fields?: Readonly<Record<string, string>>;
  /** Of the Worker whose rules are tried. */
  readonly proxies?: TrustedProxies | undefined;
}

/** The names by field; ends the command when there is no such field. */
export function fieldsOf({ client, fields = {} }: FieldWish): Readonly<Partial<Record<Field, string>>> {
  const allowed = Object.keys(FIELDS).filter((field) => field !== "line");
  for (const [field, name] of Object.entries(fields)) {
    if (!allowed.includes(field))
      fail(`--fields ${quote(`${field}=${name}`)}: ${allowed.join(", ")} can be named`);
    if (name === "") fail(`--fields ${quote(`${field}=`)}: it needs the log's name for that`);
  }
  if (client === "") fail('--client "": it needs the name of a field, such as x-forwarded-for');
  return { ...fields, ...(client !== undefined && { client }) };
}
