/** What a manual change does to the earlier changes of the same client. */

/** Returns the kind of entry that a change sets or ends. A reset and a top-up leave both kinds alone. */
export function getEntryKind(what: string): "ban" | "override" | undefined {
  if (what === "override") {
    return what;
  }
  return what === "block" || what === "unban" || what === "unblock" ? "ban" : undefined;
}

export const isTopUp = ({ what }: { readonly what: string }): boolean => what === "top-up";
