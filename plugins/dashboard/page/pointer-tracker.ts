/** Keeps the lines of a list in place while the user points at it. */
import { type Identified, keepStableOrder } from "./stable-order.ts";

/** After this time without a movement, the user is assumed to be looking elsewhere. */
const POINTER_IDLE_MS = 30_000;
const KEEP_ENDED_MS = 4_000;

/** Detects whether the pointer is over an element, or the focus is inside it. */
export class PointerTracker {
  readonly #element: HTMLElement;
  #movedAt = -Infinity;

  constructor(element: HTMLElement) {
    this.#element = element;
    for (const event of ["pointermove", "pointerdown", "focusin", "keydown"])
      element.addEventListener(event, () => {
        this.#movedAt = performance.now();
      });
  }

  /** The time since the last movement; infinite if the element is neither hovered nor focused. */
  get #idleMs(): number {
    const isActive = this.#element.matches(":hover") || this.#element.contains(document.activeElement);
    return isActive ? performance.now() - this.#movedAt : Infinity;
  }

  /** @returns the lines in the order in which to show them */
  stabilize<T extends Identified>(before: readonly T[], lines: readonly T[]): readonly T[] {
    const idleMs = this.#idleMs;
    return idleMs > POINTER_IDLE_MS ? lines : keepStableOrder(before, lines, idleMs < KEEP_ENDED_MS);
  }
}
