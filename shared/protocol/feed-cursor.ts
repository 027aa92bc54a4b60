/** How a subscriber keeps its place in a hub's feed of announcements. */

import type { FeedFrame } from "./messages.ts";

/** A subscriber's position in a feed. */
export interface FeedCursor {
  feed: string;
  number: number;
}

/**
 * Moves a subscriber's cursor to the end of a frame. Returns `gap` instead if earlier frames were lost. The
 * frame is still valid, but the subscriber should reconnect to get what it missed.
 */
export function advanceCursor(cursor: FeedCursor, frame: Omit<FeedFrame, "news">): "next" | "gap" {
  const number = cursor.feed === frame.feed ? cursor.number : 0;
  if (frame.after > number) {
    return "gap";
  }
  cursor.feed = frame.feed;
  cursor.number = Math.max(number, frame.upTo);
  return "next";
}
