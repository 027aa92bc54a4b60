import { getEntryId, type SharedEntries } from "../protocol/entries.ts";

export const listEntryIds = ({ ban, override }: Pick<SharedEntries, "ban" | "override">): string[] => [
  ...(ban ? [getEntryId("ban", ban)] : []),
  ...(override ? [getEntryId("override", override)] : []),
];
