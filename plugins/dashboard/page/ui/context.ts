/** Hooks that the dashboard's components share. */
import { createContext, type RefObject } from "preact";
import { useContext, useLayoutEffect, useRef, useState } from "preact/hooks";
import { getErrorMessage } from "../format.ts";
import type { Model } from "../model.ts";
import type { Store } from "../store.ts";

export interface Dashboard {
  readonly store: Store;
  readonly model: Model;
}

export const DashboardContext = createContext<Dashboard | undefined>(undefined);

export function useDashboard(): Dashboard {
  const dashboard = useContext(DashboardContext);
  if (dashboard === undefined) {
    throw new Error("useDashboard needs a DashboardContext");
  }
  return dashboard;
}

/** Returns a ref for an element, and the element's width in pixels. */
export function useWidth(): readonly [RefObject<HTMLDivElement | null>, number] {
  const ref = useRef<HTMLDivElement>(null);
  const [width, setWidth] = useState(0);
  useLayoutEffect(() => {
    const element = ref.current;
    if (element === null) {
      return undefined;
    }
    setWidth(element.clientWidth);
    const observer = new ResizeObserver(() => setWidth(element.clientWidth));
    observer.observe(element);
    return () => observer.disconnect();
  }, []);
  return [ref, width];
}

export interface Task {
  readonly isRunning: boolean;
  readonly error: string | undefined;
  /** Does nothing while the previous call is running. */
  run(action: () => Promise<void>): void;
}

/**
 * Tracks an asynchronous action, such as the submission of a form.
 * @param failure begins the notice if the action fails after its form was closed
 */
export function useTask(failure = "The last action failed"): Task {
  const { store } = useDashboard();
  const [task, setTask] = useState<{ readonly isRunning: boolean; readonly error?: string }>({
    isRunning: false,
  });

  const isShown = useRef(true);
  useLayoutEffect(
    () => () => {
      isShown.current = false;
    },
    [],
  );
  const fail = (error: string): void =>
    isShown.current
      ? setTask({ isRunning: false, error })
      : store.update({ notice: { text: `${failure}: ${error}`, isError: true } });

  return {
    isRunning: task.isRunning,
    error: task.error,
    run(action) {
      if (task.isRunning) {
        return;
      }
      setTask({ isRunning: true });
      action().then(
        () => setTask({ isRunning: false }),
        (error: unknown) => fail(getErrorMessage(error)),
      );
    },
  };
}

/** Returns a ref for an element that takes the focus when it appears, and returns the focus when it disappears. */
export function useFocusOnMount<T extends HTMLElement>(): RefObject<T | null> {
  const ref = useRef<T>(null);
  // Read during the first render, because the element that has the focus may be hidden afterwards.
  const previous = useRef(document.activeElement);
  useLayoutEffect(() => {
    ref.current?.focus({ preventScroll: true });
    return () =>
      queueMicrotask(() => {
        const element = previous.current;
        if (document.activeElement === document.body && element instanceof HTMLElement) {
          element.focus();
        }
      });
  }, []);
  return ref;
}
