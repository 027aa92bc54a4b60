/** Finds the scripts that upload a file of secrets to the deployed Worker. */
import { dirname, resolve } from "node:path";
import { readManifest } from "../../config/manifest.ts";

const UPLOADS_SECRETS = /--secrets-file\b|\bsecrets?[\s:](?:bulk|put)\b/;

/** Returns the name of a script that uploads the file, from the package.json in its folder or in any folder above. */
export function findUploadingScript(file: string, folder = dirname(resolve(file))): string | undefined {
  const uploadsFile = (script: string): boolean => {
    // A pipe or a redirection can pass the file too, and `cd` or `--cwd` can name its folder.
    const words = script.match(/[^\s"'=<>|&;()]+/g) ?? [];
    const bases = [".", ...words].map((word) => resolve(folder, word));
    return (
      UPLOADS_SECRETS.test(script) &&
      words.some((word) => bases.some((base) => resolve(base, word) === resolve(file)))
    );
  };

  const [name] =
    Object.entries(readManifest(folder).scripts).find(([, script]) => uploadsFile(String(script))) ?? [];
  return name ?? (dirname(folder) === folder ? undefined : findUploadingScript(file, dirname(folder)));
}
