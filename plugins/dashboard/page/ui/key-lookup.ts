/** Asks the Worker for the hashes of a key in a filter. A list may show only hashes, which the page cannot compute. */
import { useEffect, useState } from "preact/hooks";
import { getErrorMessage } from "../format.ts";

/** The lookup starts once the operator has stopped typing for this long. */
const TYPING_PAUSE_MS = 400;

export interface Lookup {
  readonly hashes: readonly string[];
  readonly isLoading?: boolean;
  readonly error?: string;
}

/** @param scope changes if the same text can have other hashes */
export function useKeyLookup(text: string, scope: string, load: () => Promise<readonly string[]>): Lookup {
  const id = `${scope} ${text}`;
  const [result, setResult] = useState<Lookup & { readonly id: string }>({ id: "", hashes: [] });

  useEffect(() => {
    let isLatest = true;
    const lookUp = async (): Promise<void> => {
      const found = await load().then(
        (hashes): Lookup => ({ hashes }),
        (error: unknown): Lookup => ({ hashes: [], error: getErrorMessage(error) }),
      );
      if (isLatest) {
        setResult({ ...found, id });
      }
    };

    const timer = text === "" ? undefined : setTimeout(lookUp, TYPING_PAUSE_MS);
    return () => {
      isLatest = false;
      clearTimeout(timer);
    };
  }, [id]);

  return result.id === id ? result : { hashes: [], isLoading: text !== "" };
}
