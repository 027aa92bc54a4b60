/** The dashboard's files, which the package build embeds in a module; see scripts/page.ts. */
declare module "onecount:page" {
  /** The contents of the files, by file name. */
  export const FILES: Readonly<Record<string, string>>;
  /** Changes whenever a file changes. */
  export const VERSION: string;
}
